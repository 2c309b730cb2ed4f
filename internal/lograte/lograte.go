// Package lograte limits how often a line is logged, for events that may happen thousands of times a second.
package lograte

import (
	"sync"
	"time"
)

// A Limiter allows one line in an interval. The zero value is ready for use, by several goroutines.
type Limiter struct {
	mu   sync.Mutex
	last time.Time
}

// Allow reports whether the caller may log its line now: the first time, and then whenever the interval has passed since the last allowed line.
func (l *Limiter) Allow(now time.Time, interval time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.last.IsZero() && now.Sub(l.last) < interval {
		return false
	}
	l.last = now
	return true
}
