package horizon

import (
	"hash/maphash"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
)

// With backlogOrder: time, a timer does not wait for the functions in timesOut, and its delay counts
// from its message. So in a backlog it can come before a quick reply. A live reply comes behind its
// timeout too if it is slow, which is meant. This file tells the two cases apart by the lag of the
// call that has set the timer.

const (
	// mostTimeouts bounds the timeouts that are followed. A note needs only one of them.
	mostTimeouts = 4096
	// timeoutsKeptFor is how long after the last new one they are followed, because a reply may never come.
	timeoutsKeptFor = 10 * time.Minute
)

// timeout is the earliest timer that a call in a backlog has set for its address, while it sent a
// message to another function.
type timeout struct {
	setAt      time.Time
	due        int64
	delay, lag time.Duration
	fired      bool
}

// timeouts follows those timers until their replies come.
type timeouts struct {
	*assignment
	distortions *distortions

	open    map[uint64]timeout // by the hashes of addresses, whose ids may be large
	addedAt time.Time
}

var addressSeed = maphash.MakeSeed()

// answered is called for each answer that goes by time.
func (ts *timeouts) answered(c *task.Call, e *task.Effects) {
	lag := c.Started.Sub(time.UnixMilli(c.Latest))
	lags := lag.Milliseconds() > task.LateFrom
	if !lags && len(ts.open) == 0 || len(ts.TimesOut[c.Target.Type]) == 0 {
		return
	}
	if ts.now.Sub(ts.addedAt) > timeoutsKeptFor {
		ts.open = nil
	}
	key := maphash.Comparable(addressSeed, c.Target)
	ts.follow(c, key)
	due, is := dueOfTimeout(c, e)
	_, isOpen := ts.open[key]
	switch {
	case !is:
	case !lags: // The next reply may be that of this live call.
		delete(ts.open, key)
	case !isOpen && len(ts.open) < mostTimeouts:
		if ts.open == nil {
			ts.open = map[uint64]timeout{}
		}
		ts.open[key], ts.addedAt = timeout{setAt: ts.now, due: due, delay: time.Duration(max(due-c.Latest, 1)) * time.Millisecond, lag: lag}, ts.now
	}
}

// follow looks for the timer and the reply of an open timeout among the messages of a call.
func (ts *timeouts) follow(c *task.Call, key uint64) {
	t, isOpen := ts.open[key]
	if !isOpen {
		return
	}
	for i := range c.Messages() {
		if date, isTimer := c.TimerDate(i); isTimer {
			t.fired = t.fired || date >= t.due
			continue
		}
		from := c.SenderOf(i)
		if from == nil || *from == c.Target || !ts.IsTimedOut(from.Type, c.Target.Type) {
			continue
		}
		// Either the timer was due before it was set, or the reply would have been in time.
		if t.fired && (t.lag >= t.delay || c.Started.Sub(t.setAt) < t.delay) {
			ts.distortions.note(control.NoteEarlyTimeout, way{from: from.Type, to: c.Target.Type}, task.Period{Length: t.delay}, t.lag)
		}
		delete(ts.open, key)
		return
	}
	ts.open[key] = t
}

// dueOfTimeout returns the date of the earliest timer that an answer sets for its own address, if the
// answer also sends a message to another address.
func dueOfTimeout(c *task.Call, e *task.Effects) (due int64, is bool) {
	for i := range e.Delayed {
		if d := &e.Delayed[i]; !d.Cancel && d.To == c.Target && (!is || d.Due.UnixMilli() < due) {
			due, is = d.Due.UnixMilli(), true
		}
	}
	return due, is && slices.ContainsFunc(e.Messages, func(m protocol.Envelope) bool { return m.Target != c.Target })
}
