// Package windowtimer names the timers of windows, and makes the notices that tell a window of a timer
// that will not come. The window has no other way to find out, and would stay open for ever. A notice
// has the value of its timer, and is committed together with the timer's removal.
package windowtimer

import "github.com/statefun-kafka/statefun-kafka/internal/protocol"

// The type names of a timer and of its notices.
const (
	Timer = "statefun.window/Timer"
	// Skipped says that the timer has left its queue. Its dead letter may still be replayed.
	Skipped = "statefun.window/Skipped"
	// Dropped follows Skipped when no replay can come any more.
	Dropped = "statefun.window/Dropped"
)

// Notice returns a notice of the type Skipped or Dropped if a message is the timer of a window. For any
// other message it returns nothing, so a notice that fails leads to no further one.
func Notice(typename string, removed protocol.Envelope) []protocol.Envelope {
	_, argument, err := protocol.ParseInvocation(removed.Invocation)
	if err != nil {
		return nil
	}
	name, _, value, err := protocol.ParseTypedValue(argument)
	if err != nil || name != Timer {
		return nil
	}
	return []protocol.Envelope{{Target: removed.Target, Invocation: protocol.AppendIngressInvocation(nil, typename, value)}}
}
