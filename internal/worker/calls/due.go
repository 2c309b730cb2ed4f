package calls

import (
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// dates finds the dates of the delayed messages of one answer.
type dates struct {
	call *Call
	came map[int64]bool // dates of the call's messages, in milliseconds; nil until a delayed message has a date
}

// dueOf returns an element of Answer.Delayed without the headers that are meant for the worker, and
// its date. The zero time means that the delay counts from the moment at which the answer is applied.
func (d *dates) dueOf(element int, m *protocol.DelayedMessage) ([]byte, time.Time, error) {
	c := d.call
	argument, isFromClock := protocol.CutFromClock(m.Argument)
	argument, due, err := d.take(argument)
	switch {
	case err != nil || !due.IsZero():
	case isFromClock && c.ByTime():
		// The SDK has stated a time of the backlog. With it, what follows from the timer would be late for windows.
		due = c.Ended.Add(m.Delay)
		argument = protocol.WithTime(argument, due)
	case !isFromClock && (c.ByTime() || c.waitsByTime(m)):
		due = c.dueAfter(element, m.Delay, argument)
	}
	return argument, due, err
}

// take returns a delayed message without the header of its date, and the date. The zero time means that the message's delay counts.
//
// A timer that a release without dates has stored still has the header. A function that passes such a message on with a delay would send the old date with it, and get
// the message back at once, for ever. So a date that has come with the call does not count. If the function has meant it, the delay is right too.
func (d *dates) take(argument []byte) ([]byte, time.Time, error) {
	due, err := protocol.DueOf(argument)
	if err != nil || due.IsZero() {
		return argument, due, err
	}
	if d.hasCome(due) {
		due = time.Time{}
	}
	return protocol.WithoutMetadata(argument, protocol.DueKey), due, nil
}

func (d *dates) hasCome(due time.Time) bool {
	if d.came == nil {
		d.came = map[int64]bool{}
		for _, invocation := range d.call.Invocations() {
			_, argument, _ := protocol.ParseInvocation(invocation) // what cannot be read has no date
			came, _ := protocol.DueOf(argument)
			d.came[came.UnixMilli()] = true
		}
	}
	return d.came[due.UnixMilli()]
}
