package task

import (
	"container/heap"
	"math"
)

// If messages can come back to a function, its timers wait at their addresses until the earlier ones
// have returned. The later records of an address wait behind its timer.

// NoCycle is the time up to which messages have returned to a function that is in no cycle.
const NoCycle = math.MaxInt64

// cycle has the addresses of a lane whose timers wait for that.
type cycle struct {
	returned int64            // the timers up to this time may fire
	waiting  map[*Queue]int64 // with the time of the timer
	next     waiterHeap       // it may have former entries of waiting too
}

type waiter struct {
	queue *Queue
	time  int64
}

type waiterHeap []waiter

func (h waiterHeap) Len() int           { return len(h) }
func (h waiterHeap) Less(i, j int) bool { return h[i].time < h[j].time }
func (h waiterHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }

// Push is heap.Interface's.
func (h *waiterHeap) Push(x any) { *h = append(*h, x.(waiter)) }

// Pop is heap.Interface's.
func (h *waiterHeap) Pop() any {
	n := len(*h) - 1
	last := (*h)[n]
	(*h)[n], *h = waiter{}, (*h)[:n]
	return last
}

// holds reports whether the first timer of an address has to wait. The address never waits for a time
// that one of its own messages holds back, which would be for ever.
func (c *cycle) holds(q *Queue, first timer) bool {
	if first.time <= c.returned {
		return false
	}
	at := q.firstTime()
	if at > c.returned && c.waiting[q] != at {
		c.waiting[q] = at
		heap.Push(&c.next, waiter{q, at})
	}
	return at > c.returned
}

// Returned lets the timers of a lane up to a time fire.
func (t *Task) Returned(lane int, millis int64) {
	c := &t.order.lanes[lane].cycle
	for c.returned = millis; len(c.next) > 0 && c.next[0].time <= millis; {
		w := heap.Pop(&c.next).(waiter)
		if c.waiting[w.queue] == w.time {
			delete(c.waiting, w.queue)
			t.ready(w.queue)
		}
	}
}

// WaitsForCycle reports whether timers of a lane wait for Returned.
func (t *Task) WaitsForCycle(lane int) bool { return len(t.order.lanes[lane].cycle.waiting) > 0 }

// parkableUpTo returns the date up to which the timers of a lane may leave the gate. Timers that would
// wait for a cycle get half of the room, and the others stay held on disk. The second half is for the
// timers that the records in the queues have yet to set.
func (t *Task) parkableUpTo(lane int) int64 {
	if t.order == nil || len(t.order.parkedAt) < t.limits.parked/2 {
		return math.MaxInt64
	}
	return t.order.lanes[lane].cycle.returned
}
