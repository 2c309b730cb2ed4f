package task

import "runtime"

// With many addresses, a queue has left the processor's cache each time it is needed again. The
// functions of this file read the memory of many queues in short loops, where the loads overlap.
// They change nothing, and the code that follows finds the memory in the cache.

// Preload reads queues, their ids and their first messages. The queues may be of any tasks.
func Preload(queues []*Queue) {
	sum := 0
	for _, q := range queues {
		sum += len(q.ID) + len(q.head) + int(q.retryAt) + int(q.turn)
	}
	for _, q := range queues {
		if len(q.head) > 0 && len(q.ID) > 0 {
			sum += len(q.head[0].invocation) + int(q.head[0].time) + int(q.ID[0])
		}
	}
	runtime.KeepAlive(sum)
}

// PreloadRelease is Preload for queues that are about to be removed from their tables.
func PreloadRelease(queues []*Queue) {
	Preload(queues)
	for _, q := range queues {
		if q.inTable() {
			runtime.KeepAlive(q.queues.at(q.slot.hash).row)
		}
	}
}

// PreloadMessages reads the messages of a small call. Those of a large one overlap among themselves,
// and Plain reads them when they are needed.
func (c *Call) PreloadMessages() {
	const few = 8
	if len(c.Inputs) <= few {
		c.preload()
	}
}
