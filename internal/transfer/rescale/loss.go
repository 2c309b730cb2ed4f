package rescale

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/statefun-kafka/statefun-kafka/changelog"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// A changelog that has lost its records must not pass for the state. Its backup would replace the last good one, and after its rescale the
// workers would empty their folders.

// workerOffsets are the group's offsets that workers have committed with their work, by the partition of the application.
func (j *job) workerOffsets(ctx context.Context, l layout) (map[int32][]kadm.OffsetResponse, error) {
	all, err := j.Adm.FetchOffsets(ctx, j.ApplicationID)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, fmt.Errorf("fetch the offsets of group %s: %w", j.ApplicationID, err)
	}
	for generation := 1; generation <= j.to.generation; generation++ {
		if generation != l.generation {
			delete(all, topics.MailboxOf(j.ApplicationID, generation))
		}
	}
	offsets := map[int32][]kadm.OffsetResponse{}
	for _, o := range all.Sorted() {
		m, _, err := transaction.ParseMetadata(o.Metadata)
		if err != nil {
			return nil, refuse("the group's offset of topic %s partition %d: %w", o.Topic, o.Partition, err)
		}
		if p := o.Partition % l.partitions; topics.CommittedByWorker(o.Metadata) && !m.Guess {
			offsets[p] = append(offsets[p], o)
		}
	}
	return offsets, nil
}

// witnesses are the workerOffsets for checkWhole. The user who makes a backup needs no right to the group.
func (j *job) witnesses(ctx context.Context, l layout) (map[int32][]kadm.OffsetResponse, error) {
	offsets, err := j.workerOffsets(ctx, l)
	if errors.Is(err, kerr.GroupAuthorizationFailed) {
		j.Logger.Warn("without the right to describe the group, a changelog that was deleted and created again is not noticed", "group", j.ApplicationID)
		return nil, nil
	}
	return offsets, err
}

// checkWhole refuses a changelog, read into store, that lacks its beginning. The offsets must have been fetched before it was read.
func (j *job) checkWhole(ctx context.Context, store *state.Store, l layout, offsets map[int32][]kadm.OffsetResponse) error {
	spans, err := j.Spans(ctx, l.changelog, l.partitions, nil)
	if err != nil {
		return err
	}
	for p := range l.partitions {
		if p > 0 && spans[p].From == 0 { // it may have been added by hand, and partition 0 shows a topic that was created again
			continue
		}
		lacks, err := changelog.LacksStart(store, p, l.mailbox, spans[p].From, l.topicsRead(offsets[p], l.generation > 1))
		if err != nil {
			return err
		}
		if lacks {
			return refuse("%w", topics.LostChangelog("changelog %s partition %d lacks the application's first rows: "+
				"its records were deleted, or the topic was created again", l.changelog, p))
		}
	}
	return nil
}

// topicsRead are the topics of a partition's offsets, and the mailbox if something else shows that the partition has begun.
func (l layout) topicsRead(offsets []kadm.OffsetResponse, begun bool) (read []string) {
	for _, o := range offsets {
		read = append(read, o.Topic)
	}
	if begun {
		read = append(read, l.mailbox)
	}
	return read
}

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
