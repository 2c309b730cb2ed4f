package task

import (
	"container/heap"
	"math"

	"github.com/statefun-kafka/statefun-kafka/internal/task/timers"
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
func (c *cycle) holds(q *Queue, first timers.Parked) bool {
	if first.Time <= c.returned {
		return false
	}
	at := min(q.firstTime(), first.Time)
	if at > c.returned && c.waiting[q] != at {
		c.waiting[q] = at
		heap.Push(&c.next, waiter{q, at})
	}
	return at > c.returned
}

// Returned lets the timers of a lane up to a time fire.
func (o *TimeOrder) Returned(lane int, millis int64) {
	c := &o.lanes[lane].cycle
	for c.returned = millis; len(c.next) > 0 && c.next[0].time <= millis; {
		w := heap.Pop(&c.next).(waiter)
		if c.waiting[w.queue] == w.time {
			delete(c.waiting, w.queue)
			o.queues.ready(w.queue)
		}
	}
}

// WaitsForCycle reports whether timers of a lane wait for Returned.
func (o *TimeOrder) WaitsForCycle(lane int) bool { return len(o.lanes[lane].cycle.waiting) > 0 }
