package task

import (
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task/eventtime"
	"github.com/statefun-kafka/statefun-kafka/internal/task/timers"
)

// With backlogOrder: time, the messages of one call lie within a span, so that a timer which the call
// sets comes before later records. A slow function would never catch up that way. So its calls are
// stretched, but only for as long as its answers do not depend on time. Any other function gets slower
// and stays right, and only wide calls (wide.go) speed it up.

// span returns how many milliseconds the messages of one call may lie apart.
func (f *function) span() int64 {
	if f.timing.usesTime && !f.timing.byClock {
		return eventtime.Precision
	}
	return f.stretchedSpan()
}

func (f *function) stretchedSpan() int64 { return max(eventtime.Precision, 4*f.took.Milliseconds()) }

// withinSpan returns how many of the first n messages of a queue one call takes. The call also ends
// at the next parked timer, unless timers are so dense that a call for each would never catch up.
func (q *Queue) withinSpan(n int, parked []timers.Parked) int {
	first, span := q.head[0].time, q.span()
	last := first + span
	if len(parked) > 0 && (len(parked) < 3 || parked[2].Time > last) {
		last = min(last, max(parked[0].Time, first))
	}
	for i := 1; i < n; i++ {
		if at := q.head[i].time; at > last || at < first-span {
			return i
		}
	}
	return n
}

// Unstretch must see each answer with effects, before KeepTaken. It reports whether the answer must be
// dropped, because it is the first to show that a stretched call was too long. The call then has the
// messages of one span. StatesTimes reports whether each message of the answer says when it was sent.
func (c *Call) Unstretch(e *Effects, statesTimes func() bool) bool {
	if !c.ByTime() || c.Whole {
		return false
	}
	timing := &c.Queue.timing
	first, latest := c.Times()
	isStretched := latest-first > eventtime.Precision
	if !timing.usesTime {
		_, expires := c.ShortestLifetime()
		timing.usesTime = expires || len(e.Delayed)+len(e.Requests) > 0 ||
			slices.ContainsFunc(e.Messages, func(m protocol.Envelope) bool { return m.Target == c.Target }) || isStretched && !statesTimes()
	}
	if !timing.usesTime || !isStretched {
		return false
	}
	timing.byClock = false
	c.repeatWith(c.Queue.withinSpan(c.Required(), nil))
	return true
}
