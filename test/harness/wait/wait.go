// Package wait is how tests wait for a condition, on the machine's clock and on the virtual clock. A wait ends when its condition holds, or
// fails after a minute without progress: the machine's clock only tells that a test hangs, never that the product is slow. A promise about
// time is tested on the virtual clock, or by make bench.
//
// Until, WithProgress and Receive fail the test. Eventually, Poll, Every and OnChange return whether the condition holds, so that the
// caller can report a failure with the details that it has.
package wait

import (
	"context"
	"testing"
	"time"
)

// Patience is how long a test waits while nothing happens.
const Patience = time.Minute

// Until polls met until it returns true, and fails the test after Patience. The text what completes the sentence "waited for".
func Until(t testing.TB, what string, met func() bool) {
	t.Helper()
	WithProgress(t, what, func() (struct{}, bool) { return struct{}{}, met() })
}

// WithProgress is Until for work of many steps. Look tells how far the work is, such as a count of records, and whether it is done. The test
// fails when that progress has stayed the same for Patience.
func WithProgress[P comparable](t testing.TB, what string, look func() (progress P, done bool)) {
	t.Helper()
	if last, done := Poll(context.Background(), look); !done {
		t.Fatalf("waited for %s: no progress for %v (last seen: %v)", what, Patience, last)
	}
}

// Eventually is Until for a caller that reports the failure itself. It also gives up when ctx ends.
func Eventually(ctx context.Context, met func() bool) bool {
	_, done := Poll(ctx, func() (struct{}, bool) { return struct{}{}, met() })
	return done
}

// Poll is WithProgress for a caller that reports the failure itself. It also gives up when ctx ends.
func Poll[P comparable](ctx context.Context, look func() (progress P, done bool)) (last P, done bool) {
	began := time.Now()
	for changed := began; ; {
		// Decided before the look, so that a process that was suspended for a minute looks once more.
		asked := time.Now()
		over := asked.Sub(changed) >= Patience || ctx.Err() != nil
		progress, done := look()
		switch {
		case done:
			return progress, true
		case progress != last && ctx.Err() == nil:
			last, changed = progress, time.Now()
		case over:
			return progress, false
		}
		// A look can be work for a worker or a broker, so slow looks and long waits get longer pauses.
		time.Sleep(min(time.Millisecond+4*time.Since(asked)+time.Since(began)/16, 200*time.Millisecond))
	}
}

// Every polls met at a fixed interval until it returns true or the timeout has passed. Every is for a test on the virtual clock that depends
// on when it polls, or on a timeout of its own. Other tests use Eventually, whose interval grows.
func Every(interval, timeout time.Duration, met func() bool) bool {
	for deadline := time.Now().Add(timeout); !met(); time.Sleep(interval) {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}

// OnChange waits without polling, so the virtual clock does not move past the moment at which the condition holds. It calls met at once, and
// again whenever the channel that met has returned delivers a value or is closed. OnChange gives up after Patience.
func OnChange(met func() (done bool, changed <-chan struct{})) bool {
	timer := time.NewTimer(Patience)
	defer timer.Stop()
	for {
		done, changed := met()
		if done {
			return true
		}
		select {
		case <-changed:
		case <-timer.C:
			return false
		}
	}
}

// Receive gives the next value of a channel, or the zero value once it is closed. It fails the test after Patience.
func Receive[T any](t testing.TB, what string, from <-chan T) T {
	t.Helper()
	timer := time.NewTimer(Patience)
	defer timer.Stop()
	select {
	case value := <-from:
		return value
	case <-timer.C:
		t.Fatalf("waited for %s: nothing came for %v", what, Patience)
		panic("Fatalf has returned")
	}
}

// Context is for one request. It ends after Patience or with the test, and also works in a cleanup.
func Context(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), Patience)
	t.Cleanup(cancel)
	return ctx
}
