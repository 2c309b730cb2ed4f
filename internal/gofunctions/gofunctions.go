// Package gofunctions lets a worker call functions of the Go SDK in its own process.
package gofunctions

import (
	"context"
	"errors"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/invoker"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// Invoker returns the function by which a worker calls a handler. It logs the SDK's warnings, also
// those about the types of ingresses and sinks.
func Invoker(h *statefun.Handler, traced bool) invoker.Function {
	call := statefun.InProcess(h)
	return func(ctx context.Context, request *protocol.Request, answer *protocol.Answer) error {
		if traced {
			ctx = withTrace(ctx)
		}
		err := call(ctx, request, answer)
		if err == nil {
			return nil
		}
		if p, ok := errors.AsType[*statefun.PanicError](err); ok { // the worker counts it as one, and logs its stack
			err = &invoker.Panic{Err: err, Stack: p.Stack}
		}
		if invalid, ok := errors.AsType[*statefun.InvalidMessageError](err); ok {
			err = &invoker.Invalid{Err: err, Reason: invalid.Error()}
		}
		if busy, ok := errors.AsType[*statefun.BusyError](err); ok {
			err = &invoker.Busy{Err: err, After: busy.After}
		}
		return err
	}
}

// withTrace lets a function read the trace that it is called in, as a remote one does.
func withTrace(ctx context.Context) context.Context {
	trace := invoker.TraceOf(ctx)
	if trace == nil {
		return ctx
	}
	headers := map[string]string{protocol.TraceParent: trace.Parent()}
	if trace.State != "" {
		headers[protocol.TraceState] = trace.State
	}
	return statefun.WithTraceHeaders(ctx, headers)
}
