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
	is, _ := f.inUse.Load(id)
	return is == true
}

// ownIDs returns the transactional ids that senders of this process use, or those that they have abandoned.
func (f *Finisher) ownIDs(inUse bool) (ids []string) {
	for id, is := range f.inUse.Range {
		if is == inUse {
			ids = append(ids, id.(string))
		}
	}
	return ids
}

// abandon leaves the last transaction of an id to Sweep.
func (f *Finisher) abandon(id string) {
	f.inUse.Store(id, false)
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
func (f *Finisher) Sweep(ctx context.Context, changelog string, abandoned Abandoned) {
	s := sweeper{Finisher: f, changelog: changelog, abandoned: abandoned, swept: map[cluster.Status][]string{}}
	var since time.Time // since when something is left to finish
	for backoff.Sleep(ctx, shortestSweepPause) {
		left := s.sweepOnce(ctx)
		if errors.Is(errors.Join(left...), cluster.ErrHidden) || ctx.Err() != nil {
			return
		}
		pause := longestSweepPause
		switch {
		case len(left) == 0:
			since, s.warned = time.Time{}, false
		case since.IsZero():
			since, pause = time.Now(), 0
		default:
			pause = min(time.Since(since)/8, longestSweepPause)
			s.warn(left)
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
func (f *sweeper) warn(left []error) {
	first := slices.IndexFunc(left, func(err error) bool {
		return !isBusy(err) && !errors.Is(err, errNotListed) && !errors.Is(err, errUnknownTopic)
	})
	if first < 0 {
		return
	}
	failure := retried.Failure{Job: "make sure that a transaction has ended on all its partitions", Err: left[first], First: !f.warned}
	f.warned = true
	said := []any{"error", left[first]}
	if at, is := errors.AsType[cluster.PartitionError](left[first]); is {
		failure.ErrTopic = at.Topic
		said = append(said, "topic", at.Topic)
	}
	f.Retries.Report(failure)
	f.log.Warn("could not make sure that a transaction has ended on all its partitions, trying again", said...)
}

// sweeper has what Sweep remembers from one sweep to the next.
type sweeper struct {
	*Finisher
	changelog string
	abandoned Abandoned
	warned    bool // since the last sweep that left nothing
	// swept has the ids that a search has found nothing of, each in the state that it had then, with
	// the topics that gave no answer. Without such topics, the id is finished.
	swept map[cluster.Status][]string
}

// sweepOnce returns why ids are not finished.
func (f *sweeper) sweepOnce(ctx context.Context) (left []error) {
	ids, err := f.abandonedIDs(ctx)
	if err != nil {
		left = append(left, fmt.Errorf("%w: %w", errNotListed, err))
	} else {
		maps.DeleteFunc(f.swept, func(s cluster.Status, _ []string) bool { return !slices.Contains(ids, s.ID) })
	}
	var ended []cluster.Status
	for _, id := range ids {
		asking, cancel := context.WithTimeout(ctx, cluster.Timeout)
		s, err := f.status(asking, id)
		cancel()
		switch unanswered, swept := f.swept[s]; {
		case err != nil:
			left = append(left, err)
		case swept && len(unanswered) == 0, s.State == cluster.StateUnknown, isReleased(s):
		case s.Ended(), isWritingMarkers(s):
			ended = append(ended, s)
		default: // a take-over or the time-out aborts it
			left = append(left, errChanged)
		}
	}
	if len(ended) == 0 {
		return left
	}
	return append(left, f.finishAll(ctx, ended)...)
}

// finishAll makes one search for the last transactions of several ids.
func (f *sweeper) finishAll(ctx context.Context, ended []cluster.Status) (left []error) {
	found := f.search(ctx, f.scopeOf(ended))
	var unanswered []string
	for _, at := range found.Unanswered {
		unanswered = append(unanswered, at.Topic)
	}
	for _, s := range ended {
		finishing, cancel := context.WithTimeout(ctx, answerPatience)
		err := f.finish(finishing, s, found)
		cancel()
		if err != nil {
			left = append(left, fmt.Errorf("transactional id %s: %w", s.ID, err))
		}
		if err == nil && found.err == nil || len(unanswered) > 0 && len(found.Of(s.Producer)) == 0 {
			f.swept[s] = unanswered
		}
	}
	return left
}

// scopeOf returns the topics on which one of the ids can still have a transaction open.
func (f *sweeper) scopeOf(ended []cluster.Status) (scope Scope) {
	for _, s := range ended {
		unanswered, swept := f.swept[s]
		if !swept {
			return Scope{}
		}
		scope.topics = append(scope.topics, unanswered...)
	}
	return scope
}

// abandonedIDs may return ids together with an error, if only some brokers have answered.
func (f *sweeper) abandonedIDs(ctx context.Context) ([]string, error) {
	if err := f.checkDescribed(ctx); err != nil {
		return nil, err
	}
	ids, incomplete := f.cluster.TransactionalIDs(ctx, f.group+"-", f.changelog)
	ids = append(ids, f.ownIDs(false)...)
	slices.Sort(ids)
	ids, err := f.abandoned(ctx, slices.DeleteFunc(slices.Compact(ids), f.InUse))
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
	logs, err := f.cluster.Logs(ctx, slices.Collect(maps.Keys(applications))...)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(ids, func(id string) bool {
		return slices.ContainsFunc(logs, func(l cluster.Log) bool { return strings.HasPrefix(id, applications[l.Topic]+"-") })
	}), nil
}
