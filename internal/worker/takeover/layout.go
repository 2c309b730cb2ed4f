package takeover

import (
	"errors"
	"fmt"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
)

// checkLayout refuses to work on a changelog that somebody has given more partitions: most ids would be looked for where their state is
// not. The number of partitions of this worker does not change, so once is enough for all its take-overs.
func (t *Takeover) checkLayout() error {
	if t.laidOut.Load() {
		return nil
	}
	err := t.retry("the oldest rows of the changelog", func() (done bool, err error) {
		err = t.Cluster.CheckLayout(t.ctx, t.changelog(), t.Plan.Partitions)
		if _, ok := errors.AsType[*cluster.MisplacedError](err); ok {
			err = fmt.Errorf("%w: %w", errFinal, err)
		}
		return err == nil, err
	})
	t.laidOut.Store(err == nil)
	return err
}
