package workflow

import (
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf/internal/runs"
)

// A Context is what the code of a workflow sees of its run. It is no [context.Context], so the compiler
// refuses to pass it to a database or an HTTP client. Only the goroutine of Run may use it.
//
// A Context is over once the run is cancelled, or its time is up, and then stays so. No step begins in it,
// no step gets a further attempt, and its waits end: all return [Context.Err].
type Context struct{ scope *runs.Scope }

// The errors of a [Context] that is over. A run that returns ErrCancelled, wrapped or not, ends as cancelled.
// For [errors.Is], they are also [context.Canceled] and [context.DeadlineExceeded].
var (
	ErrCancelled error = runs.ErrCancelled
	ErrTimeout   error = runs.ErrTimeout
)

// NewError returns an error that [errors.Is] still knows by its code after it was stored: in the workflow
// whose step or child has returned it, wrapped or not. Of any other error, only the text is left.
//
// A step that returns such an error gets no further attempt. In Python, the code is the name of a subclass of Failed.
func NewError(code, reason string) error { return runs.NewError(code, reason) }

// ID is the id of the run: the key of its record, or the end of its URL.
func (ctx *Context) ID() string { return ctx.scope.ID() }

// Now is the latest time of the start, the results and the signals that the code has got. It is the same
// in each replay.
func (ctx *Context) Now() time.Time { return ctx.scope.Now() }

// Rand returns random numbers that are the same in each replay. They are no secrets.
func (ctx *Context) Rand() *rand.Rand { return ctx.scope.Rand() }

// Logger returns the logger of the process, with the workflow and the id. It drops its lines during a replay.
func (ctx *Context) Logger() *slog.Logger { return ctx.scope.Logger() }

// Show puts a value into the [Status] of the run as JSON, in place of the one before. It is no step.
func (ctx *Context) Show(value any) { ctx.scope.Show(value) }

// Err is nil until the Context is over, and then says why: [ErrCancelled] or [ErrTimeout]. After a step
// whose result cannot be stored, it is the error of that step.
func (ctx *Context) Err() error { return ctx.scope.Err() }

// Sleep waits for a time, which counts from now by the worker's clock.
func (ctx *Context) Sleep(d time.Duration) error { return wait(ctx, ctx.After(d)) }

// SleepUntil waits for a date. A date in the past is due at once.
func (ctx *Context) SleepUntil(date time.Time) error { return wait(ctx, ctx.At(date)) }

// After is [Context.Sleep] as a Future.
func (ctx *Context) After(d time.Duration) *Future[Done] {
	return &Future[Done]{ctx.scope.Timer(runs.Term{Delay: d})}
}

// At is [Context.SleepUntil] as a Future.
func (ctx *Context) At(date time.Time) *Future[Done] {
	return &Future[Done]{ctx.scope.Timer(runs.Term{Date: date, IsDate: true})}
}

// WithTimeout returns a Context that is over after a time. The function stop takes that limit away: call
// it when the work is done, so that the timer is removed.
func (ctx *Context) WithTimeout(d time.Duration) (limited *Context, stop func()) {
	scope, stop := ctx.scope.WithTimeout(runs.Term{Delay: d})
	return &Context{scope}, stop
}

// WithDeadline is [Context.WithTimeout] for a date. With one that is not after [Context.Now], no step
// begins, and only the signals and results up to that date count.
func (ctx *Context) WithDeadline(date time.Time) (limited *Context, stop func()) {
	scope, stop := ctx.scope.WithTimeout(runs.Term{Date: date, IsDate: true})
	return &Context{scope}, stop
}

// WithoutCancel returns a Context that no [Cancel] and no outer timeout ends, for steps that belong together.
func (ctx *Context) WithoutCancel() *Context { return &Context{ctx.scope.WithoutCancel()} }

// Restart returns an error that Run returns to begin anew: with another start, an empty journal, and the
// newest version of the code. A loop without an end needs that, because the journal is limited.
//
// Signals stay, and so do those who wait for the result. The compensations are dropped. A [Child] must have
// ended, unless it was started in [Context.WithoutCancel].
func (ctx *Context) Restart(start any) error { return ctx.scope.Restart(start) }
