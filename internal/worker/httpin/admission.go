package httpin

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/task/web"
)

// Loop is the part of the worker that only the loop's goroutine may use.
type Loop interface {
	// Now is when the loop's step began.
	Now() time.Time
	// Task returns the task of a partition, or why this worker cannot answer for it.
	Task(partition int32) (*task.Task, error)
	// Has reports whether a task is one of the worker's. One that is being handed over is, until its last commit has ended.
	Has(t *task.Task) bool
	// Full reports whether the next transaction has no room for more messages.
	Full() bool
	// IsFull reports whether too much waits for a function in a partition to take more.
	IsFull(t *task.Task, fn protocol.TypeName) bool
	// Stopping reports whether the worker is about to end, and takes nothing in any more.
	Stopping() bool
	// Sent is told of each message that a client has sent to a function.
	Sent(to protocol.TypeName)
	// Fail ends the worker: its disk cannot be read, or a newer version has written there.
	Fail(err error)
}

// A ticket takes a request through the loop, and brings the outcome back to the request's handler. A request that is repeated gets a new ticket.
type ticket struct {
	partition int32
	request   *web.Request       // as it begins; nobody writes to it afterwards
	message   *protocol.Envelope // nil: only look what has become of the request
	fresh     bool               // its number was never used, so there is no row
	anonymous bool               // the function checks who has sent it
	leaves    time.Time          // when the handler gives up, even if the ticket is held
	stored    web.Stored
	turn      uint64 // the value of admissionQueue.turn when stored was read

	settled  atomic.Bool   // the loop has begun with it, or nobody waits for it any more: whoever sets it decides
	parting  atomic.Int32  // ticketHeld or ticketLeft: whoever sets it first decides
	accepted chan struct{} // closed when the request is committed, and has no answer yet
	ended    chan outcome  // gets one

	task *task.Task // the task that has the request; only the loop touches this field
}

// The values of ticket.parting.
const (
	ticketHeld = 1 + iota // the loop relies on the client to hear a refusal
	ticketLeft            // the handler does not wait for the answer any more
)

// part decides whether the client stays for its answer, and reports whether that decision holds.
func (t *ticket) part(how int32) bool {
	return t.parting.CompareAndSwap(0, how) || t.parting.Load() == how
}

// outcome is how a ticket ends.
type outcome struct {
	request *web.Request // as it is committed; nil: there is none
	err     error        // nothing is known, because the partition is not here any more, or an abort has undone the request
}

// An admissionQueue passes tickets from the HTTP handlers to the loop, and keeps each ticket until a commit decides its request.
type admissionQueue struct {
	loop Loop
	wake func() // lets the loop take a step soon

	// turn changes whenever rows of requests may have reached the store.
	turn atomic.Uint64

	mu                   sync.Mutex
	submitted, withdrawn []*ticket

	// Only the loop touches these fields.
	next    []*ticket // to be begun
	waiting map[protocol.Address][]*ticket
}

const (
	// beginsAtOnce bounds the requests that one step of the loop begins: it takes about a millisecond.
	beginsAtOnce = 512
	// lookEvery is the number of requests after which the loop asks again whether the transaction is full, because that question visits all partitions.
	lookEvery = 32
)

func newAdmissionQueue(loop Loop, wake func()) *admissionQueue {
	return &admissionQueue{loop: loop, wake: wake, waiting: map[protocol.Address][]*ticket{}}
}

// submit gives a ticket to the loop. Any goroutine may call it.
func (q *admissionQueue) submit(t *ticket) {
	q.mu.Lock()
	first := len(q.submitted) == 0
	q.submitted = append(q.submitted, t)
	q.mu.Unlock()
	if first { // else somebody wakes the loop already
		q.wake()
	}
}

// withdraw notes that nobody waits for a ticket any more. It returns false if the loop has not begun the request, and then the loop never will. Any
// goroutine may call withdraw.
func (q *admissionQueue) withdraw(t *ticket) (begun bool) {
	if t.settled.CompareAndSwap(false, true) {
		return false
	}
	q.mu.Lock()
	q.withdrawn = append(q.withdrawn, t) // the next step takes it
	q.mu.Unlock()
	return true
}

// proceed begins the requests of submitted tickets, and reports whether tickets are left for the loop's next step.
func (q *admissionQueue) proceed() (more bool) {
	q.mu.Lock()
	submitted, withdrawn := q.submitted, q.withdrawn
	q.submitted, q.withdrawn = nil, nil
	q.mu.Unlock()
	for _, t := range withdrawn {
		q.remove(t)
	}
	q.next = append(q.next, submitted...)
	n := 0
	for ; n < min(len(q.next), beginsAtOnce); n++ {
		if n%lookEvery == 0 && q.loop.Full() {
			break
		}
		q.begin(q.next[n])
	}
	clear(q.next[:n]) // else their messages would stay in memory
	q.next = q.next[n:]
	return n == beginsAtOnce && len(q.next) > 0 // if the transaction is full, its end wakes the loop
}

func (q *admissionQueue) begin(t *ticket) {
	if !t.settled.CompareAndSwap(false, true) {
		return
	}
	if q.loop.Stopping() {
		t.end(outcome{err: errStopping})
		return
	}
	of, err := q.loop.Task(t.partition)
	if err != nil {
		t.end(outcome{err: err})
		return
	}
	if t.turn != q.turn.Load() {
		t.stored = web.Stored{Read: t.fresh}
	}
	var before *web.Request
	full := t.message != nil && q.loop.IsFull(of, t.message.Target.Type) // a request that is there already needs no room
	if t.message != nil && !full {
		before, err = of.BeginWeb(t.request, *t.message, t.stored, q.loop.Now())
		// A delivery that had a wrong signature, or met a wrong secret, must not use up its key.
		if before != nil && t.anonymous && deniesSender(before) && of.Web.IsCommitted(t.request.Address) {
			of.ReplaceWeb(t.request, *t.message, q.loop.Now())
			before = nil
		}
	} else {
		before, err = of.Web.Get(t.request.Address, t.stored, q.loop.Now())
	}
	switch {
	case err != nil:
		q.loop.Fail(err)
		t.end(outcome{err: err})
		return
	case before == nil && full:
		t.end(outcome{err: errPending})
		return
	case before == nil && t.message == nil:
		t.end(outcome{})
		return
	}
	if before == nil {
		q.loop.Sent(t.message.Target.Type)
	}
	if before != nil && of.Web.IsCommitted(t.request.Address) && t.tell(before) {
		return
	}
	t.task = of
	q.waiting[t.request.Address] = append(q.waiting[t.request.Address], t)
}

// committed informs the tickets of the requests that a committed transaction has changed.
func (q *admissionQueue) committed(changed []*web.Request) {
	if len(changed) == 0 {
		return
	}
	q.turn.Add(1)
	for _, r := range slices.Backward(changed) { // who gets the answer need not hear that the request was accepted
		tickets := q.waiting[r.Address]
		kept := tickets[:0]
		for _, t := range tickets {
			if !t.tell(r) {
				kept = append(kept, t)
			}
		}
		q.keep(r.Address, kept)
	}
}

// hold keeps the clients of a request until the next commit, which takes far less than a second, and
// reports whether there is one. With answer: false, a client waits for that commit too, but gets no answer.
func (q *admissionQueue) hold(request protocol.Address) (held bool) {
	soon := q.loop.Now().Add(time.Second)
	for _, t := range q.waiting[request] {
		if t.request.Status != web.Taken && t.leaves.After(soon) && t.part(ticketHeld) {
			held = true
		}
	}
	return held
}

func (q *admissionQueue) keep(a protocol.Address, tickets []*ticket) {
	if len(tickets) == 0 {
		delete(q.waiting, a)
		return
	}
	q.waiting[a] = tickets
}

func (q *admissionQueue) remove(t *ticket) {
	tickets := q.waiting[t.request.Address]
	for i := range tickets {
		if tickets[i] == t {
			q.keep(t.request.Address, append(tickets[:i:i], tickets[i+1:]...))
			return
		}
	}
}

// moved ends the tickets of partitions that are not here any more, or were built anew after an abort: their requests have to be begun again.
func (q *admissionQueue) moved() {
	q.turn.Add(1)
	for a, tickets := range q.waiting {
		if q.loop.Has(tickets[0].task) {
			continue
		}
		for _, t := range tickets {
			t.end(outcome{err: errMoved})
		}
		delete(q.waiting, a)
	}
}

// tell informs a ticket of the committed state of its request, and reports whether the ticket has ended.
func (t *ticket) tell(r *web.Request) (over bool) {
	if r.Status != web.Open || !t.sameAs(r) {
		t.end(outcome{request: r})
		return true
	}
	select {
	case <-t.accepted:
	default:
		close(t.accepted)
	}
	return false
}

// sameAs reports whether a stored request is the request that the client has sent again, or asks for.
func (t *ticket) sameAs(r *web.Request) bool {
	return r.Sender == t.request.Sender && (t.message == nil || r.Content == t.request.Content)
}

func (t *ticket) end(o outcome) {
	select {
	case t.ended <- o:
	default:
	}
}
