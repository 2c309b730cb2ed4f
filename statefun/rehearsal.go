package statefun

import (
	"context"
	"net/http"
)

const rehearsalHeader = "Statefun-Rehearsal"

type rehearsalKey struct{}

// IsRehearsal reports whether the call comes from statefun-kafka rehearse. Its answer then has no
// effect, and the function should leave other systems alone. [Once] does so by itself.
func (ctx *Context) IsRehearsal() bool {
	return ctx.parent != nil && ctx.parent.Value(rehearsalKey{}) != nil
}

// WithRehearsal marks a call of [Handler.Invoke] as a rehearsal. Use it for a request that has the
// header Statefun-Rehearsal. [Handler.ServeHTTP] does so by itself, and a function of [Batches]
// needs neither.
func WithRehearsal(ctx context.Context) context.Context {
	return context.WithValue(ctx, rehearsalKey{}, true)
}

func noteRehearsal(r *http.Request) *http.Request {
	if r.Header[rehearsalHeader] == nil {
		return r
	}
	return r.WithContext(WithRehearsal(r.Context()))
}
