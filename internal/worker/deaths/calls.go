package deaths

import (
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/calls"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/dispatch"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/failures"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// Calls puts the calls of functions in process before a Guard. A call that waits there counts as in
// flight, so the usual limits bound the line. All exported fields must be set.
type Calls struct {
	*Guard
	Dispatcher *dispatch.Dispatcher
	Failures   *failures.Handler
	Runs       func(*task.Task) bool
	// Make makes a call that has left the dispatcher's flight.
	Make func(*calls.Call)

	made map[*calls.Call]*Work // the calls under way that have a note
}

// Takes reports whether the Guard has taken over a call that the dispatcher has begun. Otherwise the
// caller makes the call.
func (cs *Calls) Takes(c *calls.Call) bool {
	if c.Spec.Transport.Kind != module.TransportInProcess || cs.Passes(c.Task.Partition, c.Target, "") {
		return false
	}
	if cs.made == nil {
		cs.made = map[*calls.Call]*Work{}
	}
	w := &Work{Partition: c.Task.Partition, Address: c.Target, Messages: c.Required(), First: c.Inputs[0]}
	if failing, is := cs.Failures.Book.Of(c.Target); is {
		w.IsUrged = cs.State.Now().Add(time.Millisecond).Before(failing.Last.Next)
	}
	w.Begin = func(messages int) bool {
		if !cs.takeBack(c, messages) {
			return false
		}
		if w.note != nil {
			cs.made[c] = w
		}
		cs.Make(c)
		return true
	}
	w.Postpone = func(why error, until time.Time) {
		if cs.takeBack(c, 1) {
			cs.Failures.Postpone(c, why, cs.State.Now(), until)
		}
	}
	w.Fail = func(why error) bool {
		if !cs.takeBack(c, 1) {
			return false
		}
		cs.Failures.Failed(c, why, cs.State.Now())
		_, waits := cs.Failures.Book.Of(w.Address)
		return !waits
	}
	cs.Ask(w)
	return true
}

// Proceed follows each dispatch. It makes the calls that need wait no longer, and returns when the loop must wake for the next ones.
func (cs *Calls) Proceed(made *calls.Calls) (again time.Time) {
	again = cs.step()
	made.Flush()
	return again
}

// takeBack takes a call out of flight, so that its wait does not count for its time-out, and leaves it
// its first messages. It reports whether the call is still wanted.
func (cs *Calls) takeBack(c *calls.Call, messages int) bool {
	cs.Dispatcher.End(&c.Call, cs.State.Now())
	if !cs.Runs(c.Task) || !c.Current() || cs.State.Stopping() {
		cs.Dispatcher.Idle(c.Endpoint(), c.Queue)
		return false
	}
	c.Shorten(messages)
	return true
}

// Answered follows the handling of each answer. The note stays open if the call was sent once more.
func (cs *Calls) Answered(c *calls.Call) {
	if w := cs.made[c]; w != nil && c.Answered() {
		delete(cs.made, c)
		cs.End(w, c.Context == nil || c.Context.Err() == nil) // A call that was applied has no context any more.
	}
}
