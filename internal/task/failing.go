package task

import (
	"container/heap"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// retryHeap has the queues that wait to be retried, the first one on top.
type retryHeap []*Queue

func (h retryHeap) Len() int           { return len(h) }
func (h retryHeap) Less(i, j int) bool { return h[i].retryAt < h[j].retryAt }
func (h retryHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }

// Push is heap.Interface's.
func (h *retryHeap) Push(x any) { *h = append(*h, x.(*Queue)) }

// Pop is heap.Interface's.
func (h *retryHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

func (h *retryHeap) push(q *Queue) { heap.Push(h, q) }

// FailingAddresses is the number of addresses whose last call failed: they wait to be tried again, or are being tried.
func (t *Task) FailingAddresses() int { return t.failing }

// FailingAddressesOf counts the addresses of a function that wait to be tried again.
func (t *Task) FailingAddressesOf(fn protocol.TypeName) int {
	if f := t.functions[fn]; f != nil {
		return f.retries
	}
	return 0
}

// retryLater lets a queue wait until it is retried.
func (t *Task) retryLater(q *Queue, retryAt int64) {
	q.retryAt = retryAt
	q.function.retries++
	t.retries.push(q)
}

// clearRetry notes that a queue is in no list of those to be retried any more.
func (q *Queue) clearRetry() {
	q.retryAt = 0
	q.function.retries--
}

// forgetRetry takes a queue out that may wait to be retried.
func (t *Task) forgetRetry(q *Queue) {
	if q.retryAt == 0 {
		return
	}
	if i := slices.Index(t.retries, q); i >= 0 {
		heap.Remove(&t.retries, i)
	} else if i := slices.Index(t.retryNow.waiting, q); i >= 0 {
		t.retryNow.waiting[i] = nil
	}
	q.clearRetry()
}

// retryNow has the addresses that waited when an operator wanted all of some functions to be retried. There may be a hundred
// thousand, for which the loop has no time at once: so they are looked at bit by bit.
type retryNow struct {
	functions []*function
	waiting   []*Queue // nil: it does not wait any more
}

// RetryAll lets all failing addresses of a function be retried at once, and returns how many there are. The next calls of Resume
// make them ready.
func (t *Task) RetryAll(fn protocol.TypeName) int {
	n := t.FailingAddressesOf(fn)
	if n > 0 {
		t.retryNow.functions = append(t.retryNow.functions, t.functions[fn])
		t.retryNow.waiting = append(t.retryNow.waiting, t.retries...)
		t.retries = nil
	}
	return n
}

// Resume makes failing addresses ready whose time has come. It looks at so many at most, and leaves the
// rest to the next call.
func (t *Task) Resume(nowMillis int64, most int) {
	r := &t.retryNow
	n := min(len(r.waiting), most)
	for _, q := range r.waiting[:n] {
		switch {
		case q == nil:
		case slices.Contains(r.functions, q.function):
			q.clearRetry()
			t.ready(q)
		default:
			t.retries.push(q)
		}
	}
	r.waiting = r.waiting[n:]
	if len(r.waiting) == 0 {
		*r = retryNow{}
	}
	for most -= n; most > 0 && len(t.retries) > 0 && t.retries[0].retryAt <= nowMillis; most-- {
		q := heap.Pop(&t.retries).(*Queue)
		q.clearRetry()
		t.ready(q)
	}
}

// NextMillis is when the task has something to do by itself: a failing address or a delayed message. It is 0 when
// there is nothing.
func (t *Task) NextMillis() int64 {
	if len(t.retryNow.waiting) > 0 || t.releases() {
		return 1
	}
	next := int64(0)
	if len(t.retries) > 0 {
		next = t.retries[0].retryAt
	}
	if at, is := t.delays.next(); is && (next == 0 || at < next) {
		next = max(at, 1)
	}
	return next
}

// toDisk makes rows of all messages of a queue that will not be called soon, and takes them out of memory.
func (t *Task) toDisk(q *Queue) {
	if n := q.memory(); n > 0 && q.at(n-1).seq != 0 && len(t.committing.rows) == 0 {
		t.release(t.evictStored(q, 0)) // all is in the changelog already: a transaction would say nothing new
		return
	}
	t.spill(q)
}

// Return gives the messages of a call back that failed because its endpoint is down for everybody: they are the next
// that the address is called with, and the failure is not held against it.
func (c *Call) Return() {
	c.Queue.last = returned
	c.Task.giveBack(c.Queue)
}

// giveBack makes a queue ready whose call came to nothing.
func (t *Task) giveBack(q *Queue) {
	q.flight = nil
	if q.attempts > 0 {
		t.spill(q) // a failing address holds nobody's window: not even with what arrived during its call
	}
	t.ready(q)
}

// Rest gives the messages of a call back that was refused because there were too many. The address is ready, and its caller
// has to remember it: Ready is not told.
func (c *Call) Rest() {
	c.Task.keepReads(c)
	q := c.Queue
	q.flight, q.turn = nil, hasTurn
	if q.attempts > 0 || q.paused { // neither holds anybody's window
		c.Task.spill(q)
	}
}

// SetAside gives the messages of a call back whose answer has to wait for room. They wait on disk, and the address is not called until Recall.
func (c *Call) SetAside() {
	c.Rest()
	c.Task.Hold(c.Queue)
	for _, a := range c.Task.awaited {
		a.failed(c.Queue)
	}
}

// Recall ends SetAside. An address that waits for its turn anyway gets a second one, which does no harm.
func (t *Task) Recall(a protocol.Address) {
	if q := t.find(a); q != nil && q.turn != noTurn && q.flight == nil {
		t.Ready(q)
	}
}

// Suspect tells an address whose last call failed, or was given back because its endpoint is down: it may be its own
// fault.
func (q *Queue) Suspect() bool { return q.attempts > 0 || q.last == returned }

// Excuse notes that a failed call is not held against its messages, because the server was away for a part of it. The note lasts until
// messages of the address are answered or given up.
func (q *Queue) Excuse() { q.failed |= excused }

// Excused reports whether the address has the note of Excuse.
func (q *Queue) Excused() bool { return q.failed&excused != 0 }

// Hold keeps the messages of a ready queue on disk until it is called, because its endpoint is down: they become rows
// at the next cut and leave memory after it, so that they hold neither a source's position nor the read budget. It
// returns how many messages that may be.
func (t *Task) Hold(q *Queue) (messages int) {
	if q.turn != hasTurn {
		return 0
	}
	q.turn = onDisk
	messages = q.memory()
	t.toDisk(q)
	return messages
}

// Keep lets what comes for a queue stay in memory again, although its turn has not come since Hold.
func (t *Task) Keep(q *Queue) {
	if q.turn == onDisk {
		q.turn = hasTurn
	}
}

// Shelve keeps a queue's messages without calling it, because no endpoint serves its function. They become rows, so that they hold no source's
// position. They are not rejected: the worker of the sender has accepted them, and while workers have different modules, the partition may
// move to one that serves the function.
func (t *Task) Shelve(q *Queue) {
	q.turn = noTurn
	q.retryAt = never
	t.shelved++
	if q.attempts > 0 {
		t.failing--
	}
	q.attempts = 1 // so that what arrives becomes rows too
	t.spill(q)
}

// Reroute tells the worker again of all ready addresses whose functions have another endpoint now. Those that were shelved are ready
// too: if still no endpoint serves them, they are shelved again.
func (t *Task) Reroute(moved func(fn protocol.TypeName) bool) {
	for fn, f := range t.functions {
		if !moved(fn) {
			continue
		}
		for q := range f.queues.all {
			switch {
			case q.retryAt == never:
				t.unshelve(q)
				t.ready(q)
			case q.turn != noTurn && q.flight == nil:
				t.Ready(q)
			}
		}
	}
}

func (t *Task) unshelve(q *Queue) {
	q.retryAt, q.attempts = 0, 0
	t.shelved--
}

// Shelved is the number of addresses whose messages are kept and not called.
func (t *Task) Shelved() int { return t.shelved }

// never is a time for a retry that does not come.
const never = int64(1) << 62
