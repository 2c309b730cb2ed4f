package statefun

import (
	"hash/crc32"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/windowtimer"
)

// A windowTimer asks for a result. A timer for an early result counts only while the window has its revision.
type windowTimer struct {
	windowKey
	Revision int    `json:"revision"`
	Final    bool   `json:"final"`
	Checksum uint32 `json:"checksum,omitempty"` // only in the notice of a skip: of the value at that time
}

var (
	windowTimerType  = JSON[windowTimer](windowtimer.Timer)
	skippedTimerType = JSON[windowTimer](windowtimer.Skipped)
	droppedTimerType = JSON[windowTimer](windowtimer.Dropped)
	missingTimerType = JSON[windowTimer](windowtimer.Missing)
)

// timerTypeOf returns the type of a timer or of a notice about one, and nil for any other message.
func timerTypeOf(m Message) *Type[windowTimer] {
	for _, t := range []*Type[windowTimer]{&windowTimerType, &skippedTimerType, &droppedTimerType, &missingTimerType} {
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
	if missingTimerType.Is(m) {
		f.setAgain(ctx, timer)
		return nil
	}
	windows, err := f.store.load(ctx, timer.windowKey)
	if err != nil {
		return err
	}
	e := windows.find(timer.windowKey)
	if e == nil && timer.Final && windowTimerType.Is(m) && windows.fromClosed[timer.windowKey].Skipped {
		e = windows.begin(ctx, timer.windowKey) // The dropped dead letter was of an earlier result, and this one is replayed.
	}
	switch {
	case e == nil || !timer.Final && timer.Revision != e.Revision:
		return nil
	case windowTimerType.Is(m):
		return f.fire(ctx, windows, e, timer.Final)
	case skippedTimerType.Is(m):
		f.noteSkip(ctx, e, timer)
	case timer.Final && e.Replaced > 0: // One dead letter is dropped, but another one or a timer is left.
		e.Replaced--
	case timer.Final && e.Skipped:
		e.Early = false
		windows.close(ctx, *e)
	}
	windows.save(ctx)
	return nil
}

// setAgain sets a timer that may be missing. It waits for the whole window, so that it is never ahead
// of a timer that does exist. It changes no state, because an import may still be writing the states.
func (f *windowFunction[M, V]) setAgain(ctx *Context, timer windowTimer) {
	delay := f.Early
	if timer.Final {
		delay = time.Duration(timer.End-timer.Start)*time.Millisecond + f.Grace
	}
	ctx.SendAfter(delay, ctx.Self(), windowTimerType.Of(timer))
}

func (f *windowFunction[M, V]) noteSkip(ctx *Context, e *windowEntry, notice windowTimer) {
	switch {
	case !notice.Final:
		e.Early = false
	case notice.Checksum == 0 || notice.Checksum == crc32.ChecksumIEEE(e.Value):
		e.Skipped = true // The window must not expire while its dead letter can be replayed.
	default: // Messages that waited behind the timer have changed the value.
		e.Skipped, e.Replaced = false, e.Replaced+1
		ctx.SendAfter(f.Grace, ctx.Self(), windowTimerType.Of(windowTimer{windowKey: e.windowKey, Revision: e.Revision, Final: true}))
	}
}

// fire gives a result of an open window.
func (f *windowFunction[M, V]) fire(ctx *Context, windows *loadedWindows, e *windowEntry, final bool) error {
	value, err := f.valueOf(e)
	if err != nil {
		return err
	}
	result := Window[V]{
		Start: time.UnixMilli(e.Start).UTC(), End: time.UnixMilli(e.End).UTC(),
		Value: value, Revision: e.Revision, Final: final, Part: e.Part,
	}
	e.Revision, e.Early = e.Revision+1, false
	if final {
		e.Skipped, e.Replaced = false, 0
		windows.close(ctx, *e)
	}
	windows.save(ctx) // This comes first, because Result may forget the instance.
	return f.Result(ctx, result)
}
