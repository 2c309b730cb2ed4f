package task

import (
	"cmp"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// This file finds, for operators, the addresses for which timers and watermarks wait.

// mostHoldersSeen bounds the work of Holders. Among more addresses than that, any is a good example.
const mostHoldersSeen = 256

// isStuck reports whether time alone will not let an address go on.
func (q *Queue) isStuck() bool {
	return q.Suspect() || q.paused || q.turn == onDisk || q.retryAt == never || q.Task.FunctionPauses.has(q.Type)
}

// Arrived returns when the first unfinished message of an address has joined its queue. There must be one.
func (q *Queue) Arrived() time.Time {
	if len(q.head) > 0 {
		return time.UnixMilli(q.head[0].arrived)
	}
	return time.UnixMilli(q.storedSince)
}

// Holders returns an awaited address of each function: one that is stuck, or else one in a call.
func (a *Awaited) Holders() map[protocol.TypeName]*Queue {
	rank := func(q *Queue) int {
		switch {
		case q.isStuck():
			return 0
		case q.flight != nil:
			return 1
		}
		return 2
	}
	holders, seen := map[protocol.TypeName]*Queue{}, 0
	for q := range a.left {
		if best := holders[q.Type]; best == nil || cmp.Or(rank(q)-rank(best), q.Arrived().Compare(best.Arrived()), q.compare(best)) < 0 {
			holders[q.Type] = q
		}
		seen++
		if seen == mostHoldersSeen {
			break
		}
	}
	return holders
}

// VisitHolders visits the addresses at which Earliest has found the earliest messages of a lane, each
// with the moment since which that message could have been called. It leaves out an address that
// itself waits for a cycle or for an answer.
func (o *TimeOrder) VisitHolders(lane int, visit func(q *Queue, since time.Time)) {
	for _, f := range o.queues.functions {
		q := f.holder
		if f.lane != lane || q == nil || !q.inTable() {
			continue
		}
		_, waits := o.lanes[lane].cycle.waiting[q]
		if a := o.askers[q.Address()]; a != nil && (a.timer != 0 || a.record != 0) {
			waits = true
		}
		switch {
		case waits && !q.isStuck():
		case q.unfinished() > 0:
			visit(q, q.Arrived())
		case q.hasTimers && q.isStuck(): // In a backlog, the date of a timer alone says nothing of its wait.
			visit(q, time.UnixMilli(o.parkedAt(q)[0].Time))
		}
	}
}

// BufferedSince returns when the next message of a lane has entered the reorder buffer.
func (o *TimeOrder) BufferedSince(lane int) (since time.Time, has bool) {
	streams := o.lanes[lane].streams
	if len(streams) == 0 {
		return since, false
	}
	return time.UnixMilli(streams[0].messages[0].arrived), true
}
