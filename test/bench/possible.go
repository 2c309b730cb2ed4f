package main

import (
	"container/heap"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/bench/servicetime"
)

// allowedCalls is how many calls the worker may have in flight by default, all of them for the only endpoint.
const allowedCalls = 1024

// calls are the times at which calls end, the next first.
type calls []time.Duration

func (c calls) Len() int           { return len(c) }
func (c calls) Less(i, j int) bool { return c[i] < c[j] }
func (c calls) Swap(i, j int)      { c[i], c[j] = c[j], c[i] }
func (c *calls) Push(x any)        { *c = append(*c, x.(time.Duration)) }
func (c *calls) Pop() any {
	last := (*c)[len(*c)-1]
	*c = (*c)[:len(*c)-1]
	return last
}

// possible returns how long a workload takes if only the waits of its inputs take time. It assumes one call for each id, with all inputs of
// the id in sequence, and as many calls at once as are allowed. A system that splits the inputs of an id may be a little faster.
func possible(w *workload, profile servicetime.Profile, allowed int) time.Duration {
	var order []uint32
	waits := map[uint32]time.Duration{}
	for seq, id := range w.ids {
		if w.rank[seq] == 1 {
			order = append(order, id)
		}
		waits[id] += profile.WaitOf(uint64(seq))
	}
	busy := make(calls, min(allowed, len(order)))
	var end time.Duration
	for _, id := range order {
		busy[0] += waits[id]
		end = max(end, busy[0])
		heap.Fix(&busy, 0)
	}
	return end
}
