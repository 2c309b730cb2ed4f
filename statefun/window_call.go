package statefun

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/lenient"
	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/readback"
	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/roundtrip"
	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/unread"
)

// A windowFunction handles the messages and the timers of Windows whose settings are complete.
type windowFunction[M, V any] struct {
	Windows[M, V]
	store      *windowStore
	namedEarly sync.Once
	code       uintptr         // of the Invoke that Windows.Function returns
	roundTrip  *roundtrip.Plan // nil if V must be stored after each message
	guard      *readback.Guard
}

const (
	shortWait    = time.Minute
	westmostZone = 12 * time.Hour // A live message seems so old if its local time is labelled as UTC.
)

var (
	errNoID        = errors.New("the message has no id, which Windows.Parts needs: let the ingress forward headers. In a test, use statefuntest.Forwarded")
	errNoHeaders   = errors.New("the message has no timestamp: set Windows.Time, or let the ingress forward headers. In a test, use statefuntest.Forwarded")
	errNoTimestamp = errors.New("the timestamp of the message is missing or after the year 9999: producers must write milliseconds")
	errNoTime      = errors.New("the time is missing")
	errNoZone      = errors.New("the time has no time zone: let the producer write one, or add it in Windows.Time, as with UTC()")
	errNoWindow    = errors.New("the time has a window that is not within the years 1 to 9999")
)

func (f *windowFunction[M, V]) invoke(ctx *Context, m Message) error {
	if timerTypeOf(m) != nil {
		return f.handleTimer(ctx, m)
	}
	if !f.Message.Is(m) && f.drops(ctx, m) {
		return nil
	}
	message, millis, err := f.read(ctx, m)
	if err != nil {
		return err
	}
	keys := f.windowsAt(millis)
	windows, err := f.hold(ctx, keys)
	if err != nil {
		return err
	}
	for i, key := range keys {
		if i > 0 {
			if message, err = f.decode(m); err != nil {
				return err
			}
		}
		e := windows.find(key)
		needsTimer := e == nil || e.Skipped
		if e == nil {
			e, err = f.begin(ctx, windows, key)
			if err != nil {
				return err
			}
		} else if e.Skipped {
			e.Replaced++
		}
		if needsTimer {
			e.Skipped = false
			// A delay counts from the arrival, so old messages too get the rest of their window to arrive.
			rest := time.Duration(key.End-millis) * time.Millisecond
			ctx.SendAfter(rest+f.Grace, ctx.Self(), windowTimerType.Of(windowTimer{windowKey: key, Revision: e.Revision, Final: true}))
			f.warnOfWait(ctx, key, rest)
		}
		if f.Early > 0 && !e.Early {
			e.Early = true
			ctx.SendAfter(f.Early, ctx.Self(), windowTimerType.Of(windowTimer{windowKey: key, Revision: e.Revision}))
		}
		if err := f.add(windows, e, message, m); err != nil {
			return err
		}
	}
	return f.release(ctx, windows, keys)
}

// begin opens a window. A closed one keeps its part, or readers would count it under two names.
func (f *windowFunction[M, V]) begin(ctx *Context, windows *heldWindows[V], key windowKey) (*windowEntry, error) {
	e := windows.begin(ctx, key)
	if _, wasClosed := windows.fromClosed[key]; wasClosed || !f.Parts {
		return e, nil
	}
	e.Part = ctx.identity().id
	if e.Part == "" {
		return nil, errNoID
	}
	return e, nil
}

// warnOfWait names Early once, if a window opens long after its end: its wait looks like a standstill.
func (f *windowFunction[M, V]) warnOfWait(ctx *Context, key windowKey, rest time.Duration) {
	end := time.UnixMilli(key.End).UTC()
	if f.Early > 0 || rest <= shortWait || ctx.Now().Sub(end) < min(f.Size, westmostZone) {
		return
	}
	f.namedEarly.Do(func() {
		ctx.call.logger.Warn("an old message has opened a window whose result may have to wait: for early results, set Windows.Early",
			"window", ctx.Self().Type, "end", end, "wait", rest+f.Grace)
	})
}

// drops reports whether a message of another type than Message is a response, a reply or its replay.
// No code is there for those, and as invalid messages they would stop the instance.
func (f *windowFunction[M, V]) drops(ctx *Context, m Message) bool {
	caller, present := ctx.Caller()
	if !present && AnswerType.Is(m) { // Stored requests of 0.9.0 ask for it.
		if answer, _ := AnswerType.From(m); answer.Status < 200 || answer.Status > 299 {
			ctx.call.logger.Warn("a request of a window has failed", "window", ctx.Self().String(), "status", answer.Status, "error", answer.Error)
		}
		return true
	}
	if mark, _ := m.Header(workflow.ReplyHeader); !present || string(mark) != workflow.ReplyToWindow && caller != ctx.Self() {
		return false
	}
	if !f.DropUntaken {
		ctx.giveUp(m, caller.Type)
	}
	return true
}

// dropsReply reports whether a function is one of Windows without that type. A reply then needs a
// mark, because only its sender knows that it is one. A window must not drop any other message of
// an unknown type, because the next deployment may bring the type.
func (h *Handler) dropsReply(function protocol.TypeName, typename TypeName) bool {
	b := h.find(function)
	return b != nil && b.windowOf != "" && b.windowOf != typename
}

// decode returns a message that shares no memory, because a value may keep a part of it and change
// that later in the batch.
func (f *windowFunction[M, V]) decode(m Message) (M, error) {
	m.value, m.copied = clone(m.value), nil
	return f.Message.from(m, lenient.Reader{MarksNoZone: f.Time != nil})
}

// read returns a message with its time in milliseconds since 1970.
func (f *windowFunction[M, V]) read(ctx *Context, m Message) (message M, millis int64, err error) {
	message, err = f.decode(m)
	if err != nil {
		return message, 0, err
	}
	var at time.Time
	known := true
	if f.Time != nil {
		at = f.Time(message)
	} else {
		at, known = ctx.MessageTime()
	}
	switch {
	case !known && ctx.identity().id == "":
		return message, 0, errNoHeaders
	case !known: // The clock would choose a wrong window.
		err = errNoTimestamp
	case at.IsZero():
		err = errNoTime
	case at.Location() == lenient.NoZone:
		err = errNoZone
	case at.UTC().Add(-f.Size).Year() < 1 || at.UTC().Add(f.Size).Year() > 9999:
		err = errNoWindow
	default:
		return message, at.UnixMilli(), nil
	}
	return message, 0, &InvalidMessageError{Field: lenient.FieldsWith(&message, at), Err: err}
}

// windowsAt returns the windows that hold a time, the earliest first.
func (f *windowFunction[M, V]) windowsAt(millis int64) (keys []windowKey) {
	size, every := f.Size.Milliseconds(), f.Every.Milliseconds()
	behind := ((millis-size)%every + every) % every // Before 1970, the remainder is negative.
	for start := millis - size - behind + every; start <= millis; start += every {
		keys = append(keys, windowKey{start, start + size})
	}
	return keys
}

// keysOf returns the windows that a message will need. A message that cannot be read fails in its own turn.
func (f *windowFunction[M, V]) keysOf(ctx *Context, m Message) []windowKey {
	if timerType := timerTypeOf(m); timerType != nil {
		timer, _ := timerType.From(m)
		return []windowKey{timer.windowKey}
	}
	if _, millis, err := f.read(ctx, m); err == nil {
		return f.windowsAt(millis)
	}
	return nil
}

func (f *windowFunction[M, V]) valueOf(e *windowEntry) (value V, err error) {
	if e.Value == nil {
		return value, nil
	}
	if err := unread.Unmarshal(e.Value, &value); err != nil {
		return value, fmt.Errorf("read the value of a window: %w", notInvalid(err))
	}
	return value, nil
}
