// Package windowtimer names the timers of windows, and makes the notices that tell a window of a timer
// that will not come. The window has no other way to find out, and would stay open for ever. A notice
// has the fields of its timer, and is committed together with its cause.
package windowtimer

import (
	"crypto/rand"
	"encoding/json"
	"hash/crc32"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// The type names of a timer and of its notices.
const (
	Timer = "statefun.window/Timer"
	// Skipped says that the timer has left its queue. Its dead letter may still be replayed.
	Skipped = "statefun.window/Skipped"
	// Dropped follows Skipped when no replay can come any more.
	Dropped = "statefun.window/Dropped"
	// Missing says that an operator has written the window, which may thus have no timer.
	Missing = "statefun.window/Missing"
)

type timer struct {
	Start    int64  `json:"start"`
	End      int64  `json:"end"`
	Revision int    `json:"revision"`
	Final    bool   `json:"final"`
	Checksum uint32 `json:"checksum,omitempty"`
}

// Is reports whether a message has the type of a window's timer.
func Is(message protocol.Envelope) bool {
	_, is := encodedTimerIn(message)
	return is
}

func encodedTimerIn(message protocol.Envelope) (value []byte, is bool) {
	_, argument, err := protocol.ParseInvocation(message.Invocation)
	if err != nil {
		return nil, false
	}
	name, _, value, err := protocol.ParseTypedValue(argument)
	return value, err == nil && name == Timer
}

// timerIn takes no notice for a timer, so a notice that fails leads to no further one.
func timerIn(message protocol.Envelope) (t timer, is bool) {
	value, is := encodedTimerIn(message)
	is = is && json.Unmarshal(value, &t) == nil
	return t, is
}

// notice has an id and a time, because a new timer derives its own from them.
func (t timer) notice(typename string, to protocol.Address, now time.Time) protocol.Envelope {
	value, _ := json.Marshal(t) // Numbers cannot fail.
	headers := protocol.Identified("window/"+rand.Text(), now)
	return protocol.Envelope{Target: to, Invocation: protocol.AppendIngressInvocation(nil, typename, value, headers...)}
}

// ForSkip returns the notice Skipped if a message is the timer of a window, and otherwise nothing.
// The notice arrives after the messages that waited behind the timer. So it has the checksum of the
// window's present value, by which the SDK sees whether those messages have changed the window.
func ForSkip(removed protocol.Envelope, read Reader, now time.Time) ([]protocol.Envelope, error) {
	t, is := timerIn(removed)
	if !is {
		return nil, nil
	}
	value, err := valueOf(t, read)
	if err != nil {
		return nil, err
	}
	t.Checksum = crc32.ChecksumIEEE(value)
	return []protocol.Envelope{t.notice(Skipped, removed.Target, now)}, nil
}

// ForDrop returns the notice Dropped if a message is the timer of a window, and otherwise nothing.
func ForDrop(removed protocol.Envelope, now time.Time) []protocol.Envelope {
	t, is := timerIn(removed)
	if !is {
		return nil
	}
	return []protocol.Envelope{t.notice(Dropped, removed.Target, now)}
}

// ForWrite returns the notices Missing for the open windows in a state or an entry that an operator writes.
func ForWrite(to protocol.Address, state, typename string, value []byte, now time.Time) (notices []protocol.Envelope) {
	if !HasOpenWindows(state, typename) {
		return nil
	}
	for _, e := range entriesIn(state, value) {
		t := timer{Start: e.Start, End: e.End, Revision: e.Revision}
		// An early result would move a window of the map to the plain state, which an import may yet replace.
		if e.Early && state == RecentState {
			notices = append(notices, t.notice(Missing, to, now))
		}
		t.Final = true
		notices = append(notices, t.notice(Missing, to, now))
	}
	return notices
}
