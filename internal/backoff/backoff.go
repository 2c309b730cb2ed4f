// Package backoff computes the pauses between the attempts of an operation that fails, and waits for them.
//
// The functions keep no state and do not read the clock, so an event loop can use them with its own time. Only [Sleep] allocates.
package backoff

import (
	"context"
	"math/rand/v2"
	"time"
)

// Next returns twice the previous pause, within first and longest. The pause that follows a previous pause of 0 is first.
func Next(previous, first, longest time.Duration) time.Duration {
	return min(max(2*previous, first), longest)
}

// After returns the pause after a number of failures in a row: first after one failure, twice as much after each further one, and
// longest at most. No number of failures overflows.
func After(failures int, first, longest time.Duration) time.Duration {
	doublings := max(failures-1, 0)
	if first > longest>>doublings {
		return longest
	}
	return first << doublings
}

// Jitter returns a random pause between low and high times the given pause, so that clients that failed together do not retry together.
// For a pause that a server has asked for, low must be at least 1.
func Jitter(pause time.Duration, low, high float64) time.Duration {
	return JitterFrom(nil, pause, low, high)
}

// JitterFrom is like [Jitter], with a source that a test can seed. A nil source stands for the global one.
func JitterFrom(source *rand.Rand, pause time.Duration, low, high float64) time.Duration {
	shortest, span := time.Duration(float64(pause)*low), max(int64(float64(pause)*(high-low)), 1)
	if source != nil {
		return shortest + time.Duration(source.Int64N(span))
	}
	return shortest + time.Duration(rand.Int64N(span))
}

// Sleep waits for the pause and returns true. It returns false as soon as ctx is done.
func Sleep(ctx context.Context, pause time.Duration) bool {
	select {
	case <-time.After(pause):
		return true
	case <-ctx.Done():
		return false
	}
}
