// Package wait is how tests wait for an event. A wait ends with its event, or fails after a minute without progress: the machine's clock
// only tells that a test hangs, never that the product is slow. A promise about time is tested on the virtual clock, or by make bench.
package wait

import (
	"context"
	"testing"
	"time"
)

// Patience is how long a test waits while nothing happens.
const Patience = time.Minute

// Until asks met until it is true, and fails the test after Patience. What completes the sentence "waited for".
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
