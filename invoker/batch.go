package invoker

import (
	"context"
	"net/http"
)

type batchKey struct{}

// WithBatch marks the context of a call that has so many records of one partition. A whole partition
// waits behind such a call, so it is not repeated if a part of it may succeed.
func WithBatch(ctx context.Context, records int) context.Context {
	return context.WithValue(ctx, batchKey{}, records)
}

// failedRecords returns the size of a batch over which the function's code has failed, and else 0.
func failedRecords(ctx context.Context, e *Error) (records int) {
	if e.Kind == KindFunction || e.Kind == KindPanic || e.Status == http.StatusInternalServerError {
		records, _ = ctx.Value(batchKey{}).(int)
	}
	return records
}
