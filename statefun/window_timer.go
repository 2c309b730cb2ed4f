package statefun

import (
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/windowtimer"
)

// A windowTimer asks for a result. A timer for an early result counts only while the window has its revision.
type windowTimer struct {
	windowKey
	Revision int  `json:"revision"`
	Final    bool `json:"final"`
}

var (
	windowTimerType  = JSON[windowTimer](windowtimer.Timer)
	skippedTimerType = JSON[windowTimer](windowtimer.Skipped)
	droppedTimerType = JSON[windowTimer](windowtimer.Dropped)
)

// timerTypeOf returns the type of a timer or of a notice about one, and nil for any other message.
func timerTypeOf(m Message) *Type[windowTimer] {
	for _, t := range []*Type[windowTimer]{&windowTimerType, &skippedTimerType, &droppedTimerType} {
		if t.Is(m) {
			return t
		}
	}
	return nil
}

// handleTimer takes a timer or a notice. Neither counts if the window has had its result or was forgotten meanwhile.
func (f *windowFunction[M, V]) handleTimer(ctx *Context, m Message) error {
	timer, err := timerTypeOf(m).From(m)
	if err != nil {
		return err
	}
	windows, err := f.store.load(ctx, timer.windowKey)
	if err != nil {
		return err
	}
	e := windows.find(timer.windowKey)
	if e == nil && timer.Final && windowTimerType.Is(m) && windows.fromClosed[timer.windowKey].Skipped {
		e = windows.begin(ctx, timer.windowKey) // Of two dead letters, one was dropped and this one is replayed.
	}
	switch {
	case e == nil || !timer.Final && timer.Revision != e.Revision:
		return nil
	case windowTimerType.Is(m):
		return f.fire(ctx, windows, e, timer.Final)
	case droppedTimerType.Is(m):
		if timer.Final && e.Skipped { // Otherwise a later message has set a new timer.
			e.Early = false
			windows.close(ctx, *e)
		}
	case timer.Final: // The window must not expire while its dead letter can be replayed.
		e.Skipped = true
	default:
		e.Early = false
	}
	windows.save(ctx)
	return nil
}

// fire gives a result of an open window.
func (f *windowFunction[M, V]) fire(ctx *Context, windows *loadedWindows, e *windowEntry, final bool) error {
	value, err := f.valueOf(e)
	if err != nil {
		return err
	}
	result := Window[V]{Start: time.UnixMilli(e.Start).UTC(), End: time.UnixMilli(e.End).UTC(), Value: value, Revision: e.Revision, Final: final}
	e.Revision, e.Early = e.Revision+1, false
	if final {
		e.Skipped = false
		windows.close(ctx, *e)
	}
	windows.save(ctx) // This comes first, because Result may forget the instance.
	return f.Result(ctx, result)
}
