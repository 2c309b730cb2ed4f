package invoker

import (
	"context"
	"net/http"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/traces"
)

// Traced is the context of a call that belongs to a trace. It must not be wrapped on its way to Call.
type Traced struct {
	context.Context
	Call *traces.Call
}

// traceKey is what a Traced gives its call for.
type traceKey struct{}

// Value is context.Context's.
func (t Traced) Value(key any) any {
	if key == (traceKey{}) {
		return t.Call
	}
	return t.Context.Value(key)
}

// TraceOf is the trace that a Function is called in; nil: none.
func TraceOf(ctx context.Context) *protocol.Trace {
	call, _ := ctx.Value(traceKey{}).(*traces.Call)
	return call.Context()
}

// traced is the part of a trace that a call has; nil: none.
func traced(ctx context.Context) *traces.Call {
	t, _ := ctx.(Traced)
	return t.Call
}

// try makes an attempt, which is a part of the call's trace if it has one.
func (c *Caller) try(ctx context.Context, t *target, request []byte, attempt int, begin, deadline time.Time) (reply Reply, failure *Error) {
	trace := traced(ctx)
	if trace == nil {
		return c.attempt(ctx, t, request, begin, deadline)
	}
	trace.Attempt(t.public, attempt, begin)
	reply, failure = c.attempt(ctx, t, request, begin, deadline)
	if failure != nil {
		trace.Attempted(time.Now(), failure.Status, &traces.Failure{Kind: failure.Kind, Cause: failure.Err})
	} else {
		trace.Attempted(time.Now(), http.StatusOK, nil)
	}
	return reply, failure
}
