package task

import (
	"math"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// This file finds the earliest unfinished message of a lane, which holds the watermarks behind it.

// scannedPerMilli sets the pause between two searches for the earliest message of a function, which
// then take about 2 % of the loop's time.
const scannedPerMilli = 1000

// Earliest returns a time before which a lane has no unfinished message, so that it will send none
// with an earlier time. Addresses in trouble count only for a while, unless the calls of their
// whole function are held back.
func (o *TimeOrder) Earliest(lane int, now time.Time, heldBack func(protocol.TypeName) bool) int64 {
	earliest := o.lanes[lane].streams.next()
	for _, f := range o.queues.functions {
		if f.lane != lane || f.queues.len() == 0 {
			continue
		}
		if !now.Before(f.scanAt) {
			o.findEarliest(f, now, heldBack(f.Type))
		}
		earliest = min(earliest, f.earliest)
	}
	return earliest
}

func (o *TimeOrder) findEarliest(f *function, now time.Time, heldBack bool) {
	scanned := 0
	f.earliest = math.MaxInt64
	for q := range f.queues.all {
		scanned += 1 + len(q.head)/8
		at := q.firstTime()
		if q.hasTimers {
			at = min(at, o.parkedAt(q)[0].Time)
		}
		if heldBack || !q.inTrouble(now) || o.stillHolds(q, at, now.UnixMilli()) {
			f.earliest = min(f.earliest, at)
		}
	}
	f.scanAt = now.Add(time.Duration(scanned/scannedPerMilli) * time.Millisecond)
}

// firstTime returns the earliest time of an address's unfinished messages.
func (q *Queue) firstTime() int64 {
	at := int64(math.MaxInt64)
	for i := range q.head {
		at = min(at, q.head[i].time)
	}
	if q.stored > 0 {
		at = min(at, q.storedSince)
	}
	return at
}

// An address in trouble holds the watermarks for a tenth of its lag, and longestHold milliseconds at
// most. Live that is next to nothing, but a second of a backlog would leave the address hours behind.
const longestHold = 5000

// Patience keeps addresses that fail for good from taking more than about a tenth of a worker's time.
// All tasks of the worker share it.
type Patience struct {
	restsUntil int64 // no hold begins before, because the last one was in vain
}

// hold is the wait for one address in trouble.
type hold struct {
	first        int64 // the time of its first message
	since, until int64
}

func (o *TimeOrder) stillHolds(q *Queue, first, nowMillis int64) bool {
	h := o.holds[q]
	if h.first != first {
		h = hold{first, nowMillis, nowMillis}
		if nowMillis >= o.Patience.restsUntil {
			h.until += min(max(nowMillis-first, 0)/10, longestHold)
		}
		o.holds[q] = h
	}
	if nowMillis >= h.until {
		o.Patience.restsUntil = max(o.Patience.restsUntil, h.since+10*(h.until-h.since))
	}
	return h.since <= nowMillis && nowMillis < h.until
}
