package invoker

import (
	"errors"

	"github.com/statefun-kafka/statefun-kafka/internal/wording/failedcall"
)

// This file tells a proxy's refusal from a function's failure, which can have the same status.
// The servers of our SDKs offer bundles in every answer, and a proxy's own answer never does.

// noteServer remembers whether the target runs one of our SDKs. Only a success proves that it does not.
func (t *target) noteServer(a *answer) {
	if (a.bundles || a.status/100 == 2) && t.ownSDK.Load() != a.bundles {
		t.ownSDK.Store(a.bundles)
	}
}

// noteProxy marks a failure whose answer lacks a header that the function's server always sends.
func (c *Caller) noteProxy(t *target, a *answer, failure *Error) {
	if status, is := errors.AsType[*failedcall.StatusError](failure.Err); is {
		status.FromProxy = !a.bundles && (t.ownSDK.Load() || c.noWiring(a))
	}
}
