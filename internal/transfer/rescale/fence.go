package rescale

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/offline"
)

const (
	// fenceTimeout bounds taking one transactional id, whose last transaction may still be ending.
	fenceTimeout = 30 * time.Second
	stableRetry  = 50 * time.Millisecond
	// forgottenLook is the pause between two looks for transactions that Kafka never ends.
	forgottenLook = time.Second
)

// fence takes the transactional id of everybody who wrote to the old topics. A worker that was stopped and wakes up can
// end no transaction after it, and begin none that counts: its offsets need a place in the group.
//
// An open transaction is refused first. It may be a worker's that was killed and ends by itself, or another producer's,
// whose records nobody can place.
//
// A writer whose id the brokers do not tell cannot be fenced. Its open transaction is waited for, and the group refuses the offsets of any later one.
func (j *job) fence(ctx context.Context) error {
	writers, open, err := j.producers(ctx)
	if err != nil {
		return err
	}
	others := slices.DeleteFunc(slices.Clone(open), j.ours)
	if len(others) > 0 {
		return refuse("transactions of %s, which are not the application's, are open on %s or %s: end them", strings.Join(others, ", "), j.from.changelog, j.from.mailbox)
	}
	if len(open) > 0 && !j.Fence {
		return refuse("transactions of %s are open on %s or %s, as after a worker that was killed: "+
			"run it again in a minute, when the broker has ended them, or give --fence to end them now", strings.Join(open, ", "), j.from.changelog, j.from.mailbox)
	}
	for _, id := range writers {
		if !j.ours(id) {
			continue
		}
		brief, cancel := context.WithTimeout(ctx, fenceTimeout)
		err := j.Finisher().Fence(brief, id, transaction.Scope{})
		cancel()
		if errors.Is(err, transaction.ErrUnfinished) { // on the old topics it is waited for below, on others workers finish it
			j.Logger.Warn("a transactional id is not fenced", "error", err)
			continue
		}
		if err != nil {
			return err
		}
		j.report.Fenced++
	}
	return j.awaitStable(ctx, j.from.changelog, j.from.mailbox)
}

// ours reports whether a transactional id is one of the application's workers.
func (j *job) ours(id string) bool { return strings.HasPrefix(id, j.ApplicationID+"-") }

// producers are the transactional ids that have written to the old topics, and those of them with an open transaction.
func (j *job) producers(ctx context.Context) (writers, open []string, err error) {
	partitions := make([]int32, j.from.partitions)
	for p := range partitions {
		partitions[p] = int32(p)
	}
	brokers := cluster.New(j.Admin)
	found, err := brokers.Writers(ctx, transaction.Committers(brokers, j.ApplicationID), partitions, j.from.changelog, j.from.mailbox)
	if errors.Is(err, cluster.ErrHidden) { // a worker that wakes up is still refused by the group, and an open transaction is waited for
		j.Logger.Warn("the brokers do not report open transactions: waiting for any that a killed worker left",
			"topics", []string{j.from.changelog, j.from.mailbox})
		return nil, nil, nil
	}
	for _, w := range found {
		if w.ID == "" && w.Open {
			j.Logger.Warn("the brokers do not report the transactional id of an open transaction: waiting for it to end", "producer", w.Producer)
		}
		if w.ID == "" || w.ID == j.TransactionalID() {
			continue
		}
		writers = append(writers, w.ID)
		if w.Open && !(j.ours(w.ID) && lacksMarker(ctx, brokers, w.ID)) {
			open = append(open, w.ID)
		}
	}
	return writers, open, err
}

// lacksMarker reports whether the coordinator has ended the transaction that an id has open. Waiting would not help, and fencing aborts nothing.
func lacksMarker(ctx context.Context, brokers *cluster.Client, id string) bool {
	s, err := brokers.Status(ctx, id)
	return err == nil && s.Ended()
}

// awaitStable waits until what was open is ended in the topics: a reader of committed records then sees all there is. Kafka
// answers the end of a transaction before its markers are written, so what was just committed is not there at once either.
func (j *job) awaitStable(ctx context.Context, names ...string) error {
	ctx, cancel := context.WithTimeoutCause(ctx, fenceTimeout, fmt.Errorf("a transaction is still open on one of %v after %s: run it again", names, fenceTimeout))
	defer cancel()
	for looked := time.Now(); ; {
		open, err := j.unstable(ctx, names)
		if err == nil && len(open) == 0 {
			return nil
		}
		if err == nil && time.Since(looked) > forgottenLook {
			err, looked = j.endForgotten(ctx, open), time.Now()
		}
		if errors.Is(err, offline.ErrForgotten) {
			return err
		}
		if !backoff.Sleep(ctx, stableRetry) {
			return fmt.Errorf("wait for open transactions to end: %w", errors.Join(context.Cause(ctx), err))
		}
	}
}

func (j *job) endForgotten(ctx context.Context, open map[string][]int32) error {
	for topic, partitions := range open {
		if err := j.EndForgotten(ctx, topic, partitions); err != nil && !errors.Is(err, cluster.ErrHidden) {
			return err
		}
	}
	return nil
}

// unstable are the partitions whose committed records do not go up to their end.
func (j *job) unstable(ctx context.Context, names []string) (map[string][]int32, error) {
	ends, err := j.Adm.ListEndOffsets(ctx, names...)
	if err = cmp.Or(err, ends.Error()); err != nil {
		return nil, fmt.Errorf("list the end offsets of %v: %w", names, err)
	}
	committed, err := j.Adm.ListCommittedOffsets(ctx, names...)
	if err = cmp.Or(err, committed.Error()); err != nil {
		return nil, fmt.Errorf("list the committed offsets of %v: %w", names, err)
	}
	open := map[string][]int32{}
	ends.Each(func(o kadm.ListedOffset) {
		if c, is := committed.Lookup(o.Topic, o.Partition); !is || c.Offset < o.Offset {
			open[o.Topic] = append(open[o.Topic], o.Partition)
		}
	})
	return open, nil
}
