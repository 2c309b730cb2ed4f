package httpout

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// Open is a request as operators see it.
type Open struct {
	// ID is its own, and its Idempotency-Key unless the function has chosen another one, which is Key then.
	ID, Key   string
	Sender    protocol.Address
	Share     string // empty: it has none
	Partition int32
	Since     time.Time // the function has sent it
	Bytes     int       // of its row
	Attempts  int       // of this worker
	Calling   bool      // one is under way
	Next      time.Time // the next one; zero if it is under way, or waits for another request or for its turn
	Last      string    // what came of the last one: a status or an error
	Ended     bool      // its answer waits for its commit
}

// Why an operator's change is refused.
var (
	ErrUnknown = errors.New("no request with this id is open in this worker: it has ended, or its address is in another worker")
	ErrEnded   = errors.New("the request has ended: its answer waits for its commit")
	ErrCalling = errors.New("an attempt is under way")
	ErrBehind  = errors.New("it waits for an earlier request of its address")
	ErrPaused  = errors.New("the egress is paused in the module")
	ErrLeaving = fmt.Errorf("%w, or gives the partition away", ErrClosed)
	ErrClosed  = errors.New("the worker stops")
	// ErrUncertain is that of a change that may be made or not.
	ErrUncertain = errors.New("it is not known whether that was done")
)

// Open lists the requests of a selection whose rows are there, the oldest first.
func (s *Service) Open(ctx context.Context, which Selection) (some []Open, err error) {
	err = s.ask(ctx, func() {
		for _, q := range s.selected(which) {
			some = append(some, s.shown(q))
		}
	})
	if err != nil {
		return nil, err
	}
	return some, nil
}

func (s *Service) shown(q *request) Open {
	a := q.address
	o := Open{ID: q.id.String(), Key: q.idempotencyKey(), Sender: protocol.Address{Type: a.function.name, ID: a.id},
		Share: q.shareName(), Partition: a.feed.Partition, Since: time.UnixMilli(q.since), Bytes: int(q.bytes)}
	r := q.run
	if r == nil {
		return o
	}
	o.Attempts, o.Calling, o.Last, o.Ended = r.attempts, r.calling, r.last.why, r.outcome != nil
	if r.index >= 0 {
		o.Next = r.due
		if at := s.circuit.next(); at.After(o.Next) {
			o.Next = at
		}
	}
	return o
}

// Retry makes the next attempt of a request at once, whatever it waits for. A dry run only checks that.
func (s *Service) Retry(ctx context.Context, id string, dryRun bool) error {
	return s.change(ctx, id, func(q *request) error {
		r := q.run
		switch {
		case s.Paused():
			return ErrPaused
		case q.address.feed.leaving:
			return ErrLeaving
		case r == nil && (q.address.first != q || !q.address.admits(q, s.Egress.PerAddress)):
			return ErrBehind
		case r != nil && r.outcome != nil:
			return ErrEnded
		case r != nil && r.calling:
			return ErrCalling
		case dryRun:
			return nil
		case r == nil:
			r = s.start(q, true)
		}
		s.pauses.drop(r)
		s.leaveLines(r)
		_, perSecond := s.share()
		s.attempt(r, time.Now(), perSecond)
		return nil
	})
}

// End gives a request up, and returns when that is committed: the function gets an answer with the error ended. An attempt under way is
// broken off, which the service may have carried out all the same. When ctx is done before, nobody knows what has become of it.
//
// The loop calls removing whenever a transaction gets the answer, so that something of the caller can be in it. Only the last one is committed.
func (s *Service) End(ctx context.Context, id string, removing func()) error {
	var removed chan struct{}
	err := s.change(ctx, id, func(q *request) error {
		r := q.run
		if r == nil {
			r = s.start(q, false)
		}
		if r.outcome != nil {
			return ErrEnded
		}
		removed = make(chan struct{})
		r.removed, r.removing = removed, removing
		if r.calling {
			r.end()
		}
		s.finish(r, outcome{fault: faultEnded, why: "an operator has ended it"})
		return nil
	})
	if err != nil {
		return err
	}
	select {
	case <-removed:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ErrUncertain, ctx.Err())
	case <-s.ctx.Done():
		return fmt.Errorf("%w: %w", ErrUncertain, ErrClosed)
	}
}

// Body returns what the function has sent, as JSON.
func (s *Service) Body(ctx context.Context, id string) (body []byte, err error) {
	var feed *partitionFeed
	var seq uint64
	err = s.change(ctx, id, func(q *request) error {
		feed, seq = q.address.feed, q.seq
		return nil
	})
	if err != nil {
		return nil, err
	}
	item, there, err := feed.whole(seq)
	if err != nil {
		return nil, err
	} else if !there {
		return nil, ErrUnknown
	}
	stored, err := storedOf(item.Payload)
	return stored.value, err
}

// change lets decide look at one request.
func (s *Service) change(ctx context.Context, id string, f func(*request) error) error {
	err := ErrUnknown
	asked := s.ask(ctx, func() {
		if q := s.find(id); q != nil {
			err = f(q)
		}
	})
	if asked != nil {
		return asked
	}
	return err
}

func (s *Service) find(text string) *request {
	id, ok := parseID(text)
	if !ok {
		return nil
	}
	for _, feed := range s.feeds {
		for q := feed.first; q != nil; q = q.newer {
			if q.id == id {
				return q
			}
		}
	}
	return nil
}

// ask lets decide run f and waits for it.
func (s *Service) ask(ctx context.Context, f func()) error {
	done := make(chan struct{})
	s.post(func() { f(); close(done) })
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ErrUncertain, ctx.Err())
	case <-s.ctx.Done():
		return ErrClosed
	}
}
