package transaction

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
)

const (
	// fencedTimeout is the transaction time-out of an id that is fenced. Nothing is written under it.
	fencedTimeout = time.Second
	// finishPatience is how long Fence tries to prove that a transaction has ended everywhere. It outlasts an ordinary change of leaders.
	finishPatience = 2 * time.Second
	// lastEpoch is the last epoch in which a transaction begins. When the epochs are used up, the id gets another producer id, and a missing
	// marker of the old one could no longer be written.
	lastEpoch = math.MaxInt16 - 8
)

// Fence takes a transactional id away from whoever has it, once its last transaction has ended everywhere. A transaction that runs is aborted.
//
// With ErrUnfinished, that transaction's outcome is final, but the id is not taken and must not be used. Sweep finishes it later.
func (f *Finisher) Fence(ctx context.Context, id string, scope Scope) error {
	var unfinishedSince time.Time
	for tries := 1; ; tries++ {
		err := f.tryFence(ctx, id, scope)
		if err == nil {
			return nil
		}
		again := isBusy(err)
		if errors.Is(err, ErrUnfinished) {
			unfinishedSince = cmp.Or(unfinishedSince, time.Now())
			again = time.Since(unfinishedSince) < finishPatience && !errors.Is(err, errUnknownTopic)
		}
		if !again || !backoff.Sleep(ctx, backoff.After(tries, 2*time.Millisecond, 200*time.Millisecond)) {
			return fmt.Errorf("fence %s: %w", id, err)
		}
	}
}

// isBusy reports whether the coordinator has to be asked again in a moment.
func isBusy(err error) bool {
	return errors.Is(err, errChanged) || errors.Is(err, kerr.ConcurrentTransactions) || errors.Is(err, kerr.CoordinatorLoadInProgress)
}

func (f *Finisher) tryFence(ctx context.Context, id string, scope Scope) error {
	s, err := f.status(ctx, id)
	switch {
	case errors.Is(err, cluster.ErrHidden):
	case err != nil:
		return err
	case s.State == cluster.StateUnknown:
		return nil
	case isReleased(s):
	case s.Ended(), isWritingMarkers(s):
		scope = scope.of(s)
		scope.urgent = f.InUse(id) // a sender can go on under another id
		if err := f.finish(ctx, s, f.search(ctx, scope)); err != nil {
			return fmt.Errorf("%w: %w", ErrUnfinished, err)
		}
	default:
		if err := f.abort(ctx, s); err != nil {
			return err
		}
		return errChanged
	}
	// If a late record has begun a transaction by now, InitProducerId aborts that and fails. The next try then looks for its markers.
	for {
		if s, err := initialize(ctx, f.cluster.Requests, initRequest(id, fencedTimeout)); err != nil || s.Epoch < lastEpoch {
			return err
		}
	}
}

// Abort aborts the transaction that runs under an id, if there is one, and fences its producer. It does not wait for the markers, and leaves the
// outcome at the coordinator for Sweep.
func (f *Finisher) Abort(ctx context.Context, id string) (ran bool, err error) {
	s, err := f.status(ctx, id)
	if errors.Is(err, cluster.ErrHidden) {
		return true, f.Fence(ctx, id, Scope{})
	}
	if err != nil || s.State != cluster.StateOngoing || isWritingMarkers(s) {
		return false, err
	}
	return true, f.abort(ctx, s)
}

// abort asks the coordinator to abort a transaction that ran when s was described. It is no error if the transaction has ended otherwise meanwhile.
//
// InitProducerId can erase the outcome in that case, so EndTxn is used where it fences too.
// In the first protocol it does not: the producer would go on, and commit the second half of its transaction.
func (f *Finisher) abort(ctx context.Context, s cluster.Status) error {
	support, err := f.cluster.TransactionSupport(ctx)
	if err != nil || s.State != cluster.StateOngoing {
		return err
	}
	if support.EndRaisesEpoch {
		err = endTransaction(ctx, f.cluster.Requests, s, false)
	} else {
		r := initRequest(s.ID, fencedTimeout)
		r.ProducerID, r.ProducerEpoch = s.Producer, s.Epoch // the abort raises the epoch, so a second request is refused and erases nothing
		_, err = initialize(ctx, f.cluster.Requests, r)
	}
	if err == nil || isBusy(err) || errors.Is(err, kerr.InvalidTxnState) || errors.Is(err, kerr.ProducerFenced) {
		return nil
	}
	return fmt.Errorf("abort the transaction of %s: %w", s.ID, err)
}

// checkDescribed returns cluster.ErrHidden where the brokers do not tell enough to find a missing marker.
func (f *Finisher) checkDescribed(ctx context.Context) error {
	support, err := f.cluster.TransactionSupport(ctx)
	if err == nil && !support.Described {
		return cluster.ErrHidden
	}
	return err
}

func (f *Finisher) status(ctx context.Context, id string) (cluster.Status, error) {
	if err := f.checkDescribed(ctx); err != nil {
		return cluster.Status{}, err
	}
	return f.cluster.Status(ctx, id)
}

func initRequest(id string, timeout time.Duration) *kmsg.InitProducerIDRequest {
	r := kmsg.NewPtrInitProducerIDRequest()
	r.TransactionalID, r.TransactionTimeoutMillis = &id, int32(timeout.Milliseconds())
	return r
}

// initialize sends InitProducerId. A producer repeats that until it succeeds, and so erases the outcome of the abort that its first request has caused.
func initialize(ctx context.Context, to kmsg.Requestor, r *kmsg.InitProducerIDRequest) (cluster.Status, error) {
	answer, err := r.RequestWith(ctx, to)
	if err != nil {
		return cluster.Status{}, err
	}
	s := cluster.Status{ID: *r.TransactionalID, State: cluster.StateEmpty, Producer: answer.ProducerID, Epoch: answer.ProducerEpoch}
	return s, kerr.ErrorForCode(answer.ErrorCode)
}
