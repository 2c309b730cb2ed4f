package statefuntest

import (
	"errors"
	"slices"
	"time"
)

// Outage plays a stop of all workers. While meanwhile runs, what the test sends waits in its topics,
// and [Harness.Advance] delivers nothing. Then the backlog is delivered as a worker does it: the rows
// of tables, the other records, and then the timers that are due. Each record sees the state that
// had not expired when the record was sent. [Deployment] has the keys of the module that matter.
//
// With BacklogByTime, everything comes in the order of its time, and only the clock is late. But while
// an instance awaits the answer of a service, or of a function in its TimesOut, its time advances only
// as the clock does. So a part of the backlog may wait until the test answers, or calls Advance.
func (h *Harness) Outage(meanwhile func()) {
	h.t.Helper()
	if h.down {
		h.t.Fatalf("statefuntest: the workers are down already")
	}
	began := h.now
	h.down = true
	meanwhile()
	backlog := h.queue
	h.down, h.queue = false, nil
	if h.deployment.BacklogByTime {
		h.must(h.replay(backlog, began))
	} else {
		h.must(h.catchUp(backlog))
	}
}

// replay goes through the time of an outage again.
func (h *Harness) replay(backlog []message, began time.Time) (err error) {
	h.present, h.now = h.now, began
	for len(backlog) > 0 {
		err = errors.Join(err, h.TryAdvance(max(backlog[0].time.Sub(h.now), 0))) // An awaited answer has an earlier time.
		taken := h.callWide(h.wideBatch(backlog))
		if taken == 0 {
			h.queue, taken = append(h.queue, backlog[0]), 1
		}
		backlog = backlog[taken:]
		err = errors.Join(err, h.run())
	}
	return errors.Join(err, h.TryAdvance(h.present.Sub(h.now)))
}

func (h *Harness) catchUp(backlog []message) error {
	h.catchingUp = true
	defer func() { h.catchingUp = false }()
	var records []message
	for _, in := range backlog {
		if slices.Contains(h.deployment.Tables, messageOf(in.argument).Origin().Topic) {
			h.queue = append(h.queue, in)
		} else {
			records = append(records, in)
		}
	}
	h.queue = append(h.queue, records...)
	// A worker does not know that these functions get records through others, so their timers wait only for the records themselves.
	h.timers = slices.DeleteFunc(h.timers, func(t timer) bool {
		overtakes := !t.at.After(h.now) && !slices.Contains(h.deployment.Reached, fromWire(t.target).Type) &&
			!slices.ContainsFunc(backlog, func(in message) bool { return in.target == t.target })
		if overtakes {
			h.route(t.message)
		}
		return overtakes
	})
	return h.run()
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
