package statefun

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// A wide call takes no further message once it has run for longestWide, or its further messages for
// longestFurther. It would save little then, and calls that wait for the server could time out.
const (
	longestWide    = 100 * time.Millisecond
	longestFurther = 5 * time.Millisecond
)

var errTimes = errors.New("the further messages do not have one time each")

// wideCall decides how many of the further messages of a request a call takes. It stops before one that
// is later than a timer of this call, or than a message of the instance to itself.
type wideCall struct {
	protocol.Further
	required int // the messages before the further ones
	granted  int // the messages that are sure to be taken
	refused  bool
	deadline time.Time

	due               map[string]int64 // the timers that can still be cancelled, by their tokens
	fixed             int64            // the earliest time of the other timers and messages
	earliest          int64            // nothing is due before this time
	messages, delayed int              // how many effects of the answer have been looked at
	taken             protocol.Taken
	encoded           []byte
}

func (w *wideCall) isWide() bool { return len(w.Invocations) > 0 }

func (w *wideCall) reset() {
	if w.Times == nil && !w.InTest && !w.isWide() {
		return
	}
	clear(w.Invocations)
	w.taken.Reset()
	*w = wideCall{Further: protocol.Further{Invocations: w.Invocations[:0]}, taken: w.taken, encoded: w.encoded}
}

// addFurther puts the further messages behind those of the batch.
func (r *request) addFurther() error {
	w, n := &r.wide, len(r.invocations)
	if !w.isWide() {
		return nil
	}
	if n == 0 || w.Times.Len() != n+len(w.Invocations) {
		return errTimes
	}
	w.required, w.granted, w.fixed, w.earliest, w.deadline = n, n, math.MaxInt64, math.MaxInt64, time.Now().Add(longestWide)
	for _, b := range w.Invocations {
		if err := r.parseInvocation(b); err != nil {
			return err
		}
	}
	return nil
}

// requiredFrom returns the rest of the messages for code that takes them at once, and so cannot stop.
func (r *request) requiredFrom(turn int) ([]invocation, error) {
	required := len(r.invocations) - len(r.wide.Invocations)
	if turn >= required {
		return nil, errors.New("a batch cannot begin with a further message of a wide call")
	}
	return r.invocations[turn:required], nil
}

// takes reports whether the call goes on with a message. The one before it must have sent all that it
// sends. A second question gets the same answer.
func (w *work) takes(next int) bool {
	wide := &w.wide
	if next == len(w.invocations) || !wide.isWide() {
		return next < len(w.invocations)
	}
	wide.noteEffects(&w.answer, w.target, wide.Times.At(next-1))
	if next < wide.granted {
		return true
	}
	wide.refused = wide.refused || wide.isDueBefore(wide.Times.At(next)) || !wide.hasTimeFor(next)
	if !wide.refused {
		wide.granted++
	}
	return !wide.refused
}

// noteEffects notes what a message with the time millis has sent.
func (w *wideCall) noteEffects(a *protocol.Answer, self protocol.Address, millis int64) {
	for ; w.messages < len(a.Messages); w.messages++ {
		w.refused = w.refused || w.InTest
		if a.Messages[w.messages].Target == self {
			w.noteDue(millis, "")
		}
	}
	for ; w.delayed < len(a.Delayed); w.delayed++ {
		d := &a.Delayed[w.delayed]
		_, isFromClock := protocol.CutFromClock(d.Argument)
		switch date, _ := protocol.DueOf(d.Argument); { // The worker refuses a date that cannot be read.
		case d.Cancel:
			delete(w.due, d.Token)
		case date.IsZero() && isFromClock: // It is due after the call, and so after each of its messages.
		case date.IsZero():
			w.noteDue(millis+d.Delay.Milliseconds(), d.Token)
		default:
			w.noteDue(date.UnixMilli(), d.Token)
		}
	}
}

func (w *wideCall) noteDue(millis int64, token string) {
	w.earliest = min(w.earliest, millis)
	switch {
	case token == "":
		w.fixed = min(w.fixed, millis)
	case w.due == nil:
		w.due = map[string]int64{token: millis}
	default:
		w.due[token] = millis
	}
}

// isDueBefore also stops at an equal time, and leaves that order to the worker.
func (w *wideCall) isDueBefore(millis int64) bool {
	if w.earliest > millis {
		return false
	}
	w.earliest = w.fixed
	for _, due := range w.due {
		w.earliest = min(w.earliest, due)
	}
	return w.earliest <= millis
}

func (w *wideCall) hasTimeFor(next int) bool {
	left := time.Until(w.deadline)
	if next == w.required && left > longestFurther {
		w.deadline = w.deadline.Add(longestFurther - left)
	}
	return left > 0 || w.InTest
}

// goesOn follows each message, and reports whether the call takes the next one.
func (w *work) goesOn(next int) bool {
	if !w.wide.isWide() {
		return true
	}
	w.wide.taken.Add(&w.answer)
	if w.takes(next) {
		return true
	}
	w.wide.encoded = w.wide.taken.Append(w.wide.encoded[:0])
	w.answer.Taken = w.wide.encoded
	return false
}

// offerWide tells a worker that the function takes wide calls. Other runtimes name no features, and
// get the plain protocol.
func (w *work) offerWide(ctx context.Context) {
	if w.answer.Taken != nil || len(w.invocations) == 0 || !w.invocations[0].message.hasHeaders {
		return
	}
	if features, unusual := ctx.Value(offerKey{}).(string); !unusual || features != "" {
		w.answer.Taken = []byte{}
	}
}

// noteWrite lets a state or an entry expire by the time of the message that writes it.
func (ctx *Context) noteWrite(s *stateSpec, key string) {
	if wide := &ctx.call.work.wide; s.expiration.mode != protocol.ExpireNone && wide.isWide() {
		wide.taken.NoteWrite(protocol.StateKey{Name: s.name, Key: key}, ctx.turn)
	}
}
