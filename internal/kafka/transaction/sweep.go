package transaction

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/backoff/retried"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
)

// The pauses between two sweeps: the shortest one right after a cause for a sweep, the longest one while nothing is left to finish.
const (
	shortestSweepPause = 500 * time.Millisecond
	longestSweepPause  = 15 * time.Second
)

// Abandoned picks the transactional ids for which no other process is responsible.
type Abandoned func(ctx context.Context, ids []string) ([]string, error)

// InUse reports whether a sender of this process is responsible for a transactional id.
func (f *Finisher) InUse(id string) bool {
	_, is := f.inUse.Load(id)
	return is
}

// abandon leaves the last transaction of an id to Sweep.
func (f *Finisher) abandon(id string) {
	f.inUse.Delete(id)
	f.SweepSoon()
}

// SweepSoon tells Sweep that an id may have been abandoned.
func (f *Finisher) SweepSoon() {
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// Sweep finishes the last transactions of abandoned ids until ctx is done: those of workers that are gone, and those that senders have given up.
// It searches the partitions only for an id that it has not seen finished in its present state.
func (f *Finisher) Sweep(ctx context.Context, abandoned Abandoned) {
	finished := map[string]cluster.Status{}
	var since time.Time // since when something is left to finish
	for backoff.Sleep(ctx, shortestSweepPause) {
		left := f.sweepOnce(ctx, abandoned, finished)
		if errors.Is(errors.Join(left...), cluster.ErrHidden) || ctx.Err() != nil {
			return
		}
		pause := longestSweepPause
		switch {
		case len(left) == 0:
			since = time.Time{}
		case since.IsZero():
			since, pause = time.Now(), 0
		default:
			pause = min(time.Since(since)/8, longestSweepPause)
			f.warn(left)
		}
		select {
		case <-f.wake:
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
}

// errNotListed marks a failure that concerns no transaction in particular. Other parts of a worker report brokers and groups that are away.
var errNotListed = errors.New("the abandoned ids are not known")

// warn logs the first reason that is more than a transaction on its way. The worker's status shows the warning if it lasts.
func (f *Finisher) warn(left []error) {
	first := slices.IndexFunc(left, func(err error) bool { return !isBusy(err) && !errors.Is(err, errNotListed) })
	if first < 0 {
		return
	}
	failure := retried.Failure{Job: "make sure that a transaction has ended on all its partitions", Err: left[first]}
	said := []any{"error", left[first]}
	if at, is := errors.AsType[cluster.PartitionError](left[first]); is {
		failure.ErrTopic = at.Topic
		said = append(said, "topic", at.Topic)
	}
	f.Retries.Report(failure)
	f.log.Warn("could not make sure that a transaction has ended on all its partitions, trying again", said...)
}

// sweepOnce returns why ids are not finished. It keeps those that are in finished.
func (f *Finisher) sweepOnce(ctx context.Context, abandoned Abandoned, finished map[string]cluster.Status) (left []error) {
	ids, err := f.abandonedIDs(ctx, abandoned)
	if err != nil {
		left = append(left, fmt.Errorf("%w: %w", errNotListed, err))
	} else {
		maps.DeleteFunc(finished, func(id string, _ cluster.Status) bool { return !slices.Contains(ids, id) })
	}
	var ended []cluster.Status
	for _, id := range ids {
		asking, cancel := context.WithTimeout(ctx, searchTimeout)
		s, err := f.status(asking, id)
		cancel()
		switch {
		case err != nil:
			left = append(left, err)
		case s == finished[id], s.State == cluster.StateUnknown:
		case s.Ended(), isWritingMarkers(s):
			ended = append(ended, s)
		default: // a take-over or the time-out aborts it
			left = append(left, errChanged)
		}
	}
	if len(ended) == 0 {
		return left
	}
	found := f.search(ctx, Scope{})
	for _, s := range ended {
		finishing, cancel := context.WithTimeout(ctx, cluster.Timeout)
		if err := f.finish(finishing, s, found); err != nil {
			left = append(left, fmt.Errorf("transactional id %s: %w", s.ID, err))
		} else if found.Unanswered == nil { // an earlier version initializes an id without asking
			finished[s.ID] = s
		}
		cancel()
	}
	return left
}

// abandonedIDs may return ids together with an error, if only some brokers have answered.
func (f *Finisher) abandonedIDs(ctx context.Context, abandoned Abandoned) ([]string, error) {
	listing, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	if err := f.checkDescribed(listing); err != nil {
		return nil, err
	}
	ids, incomplete := f.cluster.TransactionalIDs(listing)
	ids, err := abandoned(ctx, slices.DeleteFunc(ids, f.InUse))
	if err == nil {
		ids, err = f.withoutOtherApplications(ctx, ids)
	}
	return ids, errors.Join(incomplete, err)
}

// withoutOtherApplications drops the ids of applications whose names begin with this one's. The id orders-v2-w1-0 looks like that of a worker v2-w1 of
// orders that is gone, and only the topics of orders-v2 show that it is not.
func (f *Finisher) withoutOtherApplications(ctx context.Context, ids []string) ([]string, error) {
	applications := map[string]string{} // by the topics that they would have
	for _, id := range ids {
		worker, _ := WorkerOf(f.group, id)
		for at, letter := range worker {
			if other := f.group + "-" + worker[:at]; letter == '-' {
				applications[topics.MailboxOf(other, 1)], applications[topics.AuditName(other)] = other, other
			}
		}
	}
	if len(applications) == 0 {
		return ids, nil
	}
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	logs, err := f.cluster.Logs(ctx, slices.Collect(maps.Keys(applications))...)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(ids, func(id string) bool {
		return slices.ContainsFunc(logs, func(l cluster.Log) bool { return strings.HasPrefix(id, applications[l.Topic]+"-") })
	}), nil
}
