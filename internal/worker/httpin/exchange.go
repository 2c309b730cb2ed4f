package httpin

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task/web"
	"github.com/statefun-kafka/statefun-kafka/router"
)

const (
	// commitTime is how long a client waits at least for the certainty that its message is committed, whatever it prefers.
	commitTime = 10 * time.Second
	// firstPause and longestPause are between two attempts while a partition moves.
	firstPause   = 10 * time.Millisecond
	longestPause = 250 * time.Millisecond
)

var (
	errMoved    = errors.New("the partition has moved, or a transaction was aborted")
	errStopping = errors.New("the worker is stopping")
	errPending  = errors.New("too many messages wait for the function (limits.readBudget, limits.pending)")
	errTooLate  = errors.New("its key may be forgotten, because keepAnswers is over or nearly over")
)

// exchange is one request from its message to its answer. It is begun again, under the same number, for as long as it is not certain what has
// become of it.
type exchange struct {
	server    *server
	http      *http.Request
	forwarded forwarded

	to      protocol.Address // of the function
	number  string           // of the request
	body    []byte
	message *protocol.Envelope // nil: only an answer is fetched, or states are read
	states  []string           // the names of the states that a read asks for
	watches bool               // the read waits for a change
	status  web.Status         // of the request once its message is committed
	keep    time.Duration
	sender  [sha256.Size]byte
	content [sha256.Size]byte

	began time.Time
	wait  time.Duration

	repeated bool // there may be such a request already
	held     bool // the message may be refused without a dead letter, so 202 would hide the refusal
	known    knowledge
	pause    time.Duration
}

// address is that of the request, which the function sees as its caller.
func (e *exchange) address() protocol.Address {
	return protocol.Address{Type: protocol.TypeName{Namespace: protocol.HTTPNamespace, Name: e.number}, ID: e.to.ID}
}

// run brings the request to the owner of the address, and waits for the answer. It returns nil when the client has gone.
func (e *exchange) run(ctx context.Context) *reply {
	most := max(e.wait, commitTime)
	if e.watches { // the last read begins when the wait is over
		most = e.wait + commitTime
	}
	patience, cancel := context.WithDeadline(ctx, e.began.Add(most))
	defer cancel()
	e.known.fetch, e.known.keyed = e.message == nil, e.repeated && !e.forwarded.is()
	for {
		r, why := e.try(patience)
		if r != nil && r.outcome == outcomeOther && !e.known.keyed && !e.forwarded.is() && e.message != nil {
			// Without a key, the row is that of an earlier attempt, which a worker with another module has read as another message.
			e.message, e.body = nil, nil
			continue
		}
		if r != nil && e.mayTell(r) {
			return e.worded(r)
		}
		if ctx.Err() != nil {
			return nil
		}
		if r != nil {
			why = fmt.Errorf("a later attempt got status %d: %s", r.status, r.reason)
		}
		e.pause = backoff.Next(e.pause, firstPause, longestPause)
		if r != nil && !r.isTemporary() || !e.mayTryAgain(why) || !e.rest(patience) {
			return e.uncertain(why)
		}
	}
}

// mayTryAgain reports whether another attempt is of use. The worker that has the client's connection makes all attempts, because only that
// worker knows of all of them.
func (e *exchange) mayTryAgain(why error) bool {
	over := e.mayAnswerLater() && time.Since(e.began) >= e.wait
	return !over && !e.forwarded.is() && !errors.Is(why, errStopping) && !errors.Is(why, errTooLate)
}

// rest waits before the next attempt, and reports whether there is time for one.
func (e *exchange) rest(ctx context.Context) bool {
	select {
	case <-time.After(backoff.Jitter(e.pause, 0.5, 1.5)):
		return true
	case <-e.server.service.ended:
	case <-ctx.Done():
	}
	return false
}

// try makes one attempt. It returns no answer if another one may help, and why.
func (e *exchange) try(ctx context.Context) (*reply, error) {
	s := e.server.service
	partition := router.Partition(e.to.ID, s.app.Load().Partitions)
	if owner, known := s.owners.of(partition); known && !e.forwarded.is() {
		return e.there(partition, owner)
	}
	r, err := e.here(ctx, partition)
	if r != nil && r.outcome == outcomeNotFound {
		// A worker that has lost the partition, and does not know it yet, lacks the newer rows. So only a look that follows the group's word counts.
		if s.worker.Owns(ctx, e.to) {
			return e.here(ctx, partition)
		}
		r, err = nil, control.ErrNotOwned
	}
	if r != nil || e.forwarded.is() || !errors.Is(err, control.ErrNotOwned) {
		return r, err
	}
	owner, unknown := e.findOwner(ctx)
	if unknown != nil || owner.Self { // it is about to be taken over
		return nil, err
	}
	s.owners.learn(partition, owner)
	return e.there(partition, owner)
}

// here lets this worker's loop take the request, unless it is a read.
func (e *exchange) here(ctx context.Context, partition int32) (*reply, error) {
	if e.watches {
		return e.watchHere(ctx, partition)
	}
	if len(e.states) > 0 {
		return e.readHere(ctx, partition)
	}
	if err := e.checkRepeatable(); err != nil {
		return nil, err
	}
	t, err := e.ticket(partition)
	if err != nil {
		return nil, err
	}
	if refusal := e.holdMore(len(t.stored.Row)); refusal != nil {
		return refusal, nil
	}
	s := e.server.service
	s.admission.submit(t)
	defer func() { e.held = !t.part(ticketLeft) || e.held }()
	enough := time.NewTimer(time.Until(e.began.Add(e.wait)))
	defer enough.Stop()
	accepted, waited := t.accepted, enough.C
	for {
		select {
		case <-accepted:
			e.known.accepted, e.known.perhaps, accepted = true, true, nil
			e.held = false // The request is open, so an abort has undone any earlier refusal.
			if waited == nil && t.part(ticketLeft) {
				s.admission.withdraw(t)
				return e.later(), nil
			}
		case <-waited:
			waited = nil
			if e.mayAnswerLater() && t.part(ticketLeft) {
				s.admission.withdraw(t)
				return e.later(), nil
			}
		case out := <-t.ended:
			return e.settle(out)
		case <-s.ended:
			select {
			case out := <-t.ended: // just before the end
				return e.settle(out)
			default:
			}
			e.known.perhaps = s.admission.withdraw(t) || e.known.perhaps
			return nil, errStopping
		case <-ctx.Done():
			e.known.perhaps = s.admission.withdraw(t) || e.known.perhaps
			return nil, errors.New("it was not committed in time")
		}
	}
}

// ticket prepares the request for the loop, which shall not wait for the disk.
func (e *exchange) ticket(partition int32) (*ticket, error) {
	s := e.server.service
	now := time.Now()
	t := &ticket{partition: partition, message: e.message, accepted: make(chan struct{}), ended: make(chan outcome, 1), turn: s.admission.turn.Load()}
	t.leaves, t.anonymous = e.began.Add(max(e.wait, commitTime)), e.server.functions[e.to.Type].Anonymous
	t.request = &web.Request{Address: e.address(), Status: e.status, Keep: e.keep, Until: now.Add(e.keep)}
	if e.status == web.Open {
		t.request.Until = now.Add(max(e.keep, e.server.KeepAnswers, web.OpenFor))
	}
	copy(t.request.Sender[:], e.sender[:])
	copy(t.request.Content[:], e.content[:])
	// A forwarded request is never known to be new: it may arrive late, when its next attempt is committed, or twice through a proxy.
	t.stored.Read, t.fresh = true, !e.repeated && !e.forwarded.is()
	if !t.fresh {
		var err error
		if t.stored.Row, err = s.app.Load().Store.Get(partition, web.Key(t.request.Address)); err != nil {
			return nil, fmt.Errorf("the worker's disk cannot be read: %w", err)
		}
	}
	return t, nil
}

// settle answers by what the loop has said.
func (e *exchange) settle(out outcome) (*reply, error) {
	r := out.request
	var sender [len(web.Request{}.Sender)]byte
	copy(sender[:], e.sender[:])
	switch {
	case errors.Is(out.err, errPending):
		return again(outcomePending, errPending.Error()), nil
	case out.err != nil:
		if errors.Is(out.err, errMoved) { // it was begun
			e.known.perhaps, e.repeated = true, true
		}
		return nil, out.err
	case r == nil, r.Sender != sender:
		return fault(outcomeNotFound, http.StatusNotFound, "there is no such request: its answer is kept for a while only, and for who has sent the request"), nil
	case e.message != nil && r.Content != e.content:
		return fault(outcomeOther, http.StatusUnprocessableEntity, "the Idempotency-Key was used with another body: send a new key for each new request"), nil
	}
	return e.typedAnswerOf(r), nil
}

// mayAnswerLater reports whether the client may get 202.
func (e *exchange) mayAnswerLater() bool { return e.known.accepted && !e.held }

// later is the answer to a client who does not wait any longer.
func (e *exchange) later() *reply {
	return &reply{outcome: outcomeLater, status: http.StatusAccepted, header: http.Header{
		"Location": {e.forwarded.base(e.http) + "?request=" + e.number}, "Retry-After": {"1"},
	}}
}
