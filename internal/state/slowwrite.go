package state

import (
	"sync"
	"sync/atomic"
	"time"
)

// A timedMutex tells other goroutines since when it is held.
type timedMutex struct {
	mu    sync.Mutex
	since atomic.Pointer[time.Time] // nil while it is free
}

// Lock takes the mutex, and notes the time.
func (m *timedMutex) Lock() {
	m.mu.Lock()
	m.since.Store(new(time.Now()))
}

// Unlock frees the mutex.
func (m *timedMutex) Unlock() {
	m.since.Store(nil)
	m.mu.Unlock()
}

// WritingFor returns how long the write that is under way has taken so far, or 0 if there is none.
// It answers also while the disk hangs.
func (s *Store) WritingFor() time.Duration {
	if since := s.applyMu.since.Load(); since != nil {
		return time.Since(*since)
	}
	return 0
}
