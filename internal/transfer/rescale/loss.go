package rescale

import (
	"context"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
)

// checkFilled refuses a changelog that is empty although a command has filled it: an earlier generation may be the last copy of the state.
func (j *job) checkFilled(ctx context.Context, l layout) error {
	spans, err := j.Spans(ctx, l.changelog, l.partitions, nil)
	if err != nil {
		return err
	}
	for p := range l.partitions {
		if s := spans[p]; s.Last < s.From {
			return refuse("%w", topics.LostChangelog("changelog %s partition %d is empty, so the old topics are kept", l.changelog, p))
		}
	}
	return nil
}
