package dispatch

import (
	"math/rand/v2"
	"time"
)

// jitter varies pauses, so that workers do not call an endpoint at the same moments. The zero value is ready for use.
type jitter struct {
	seeded *rand.Rand // by a test; nil: none
}

// upTo is a random time below most.
func (j jitter) upTo(most time.Duration) time.Duration {
	if j.seeded != nil {
		return time.Duration(j.seeded.Int64N(int64(most)))
	}
	return rand.N(most)
}
