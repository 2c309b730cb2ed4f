package mapguess

import (
	"sync"
	"time"
)

// growth bounds how far Pace goes beyond the batches that it has seen. A single quick message says
// little about a server that gets the backlogs of all addresses at once.
const growth = 4

// Pace knows how many messages a function has shown that it can process in time.
//
// Without guesses, a batch ends at the first message that lacks an entry. A slow function may rely on
// that to answer within its time-out, so guesses keep only so many messages together. Any goroutine may
// use a Pace. Its zero value allows one message.
type Pace struct {
	mu        sync.Mutex
	messages  int
	heldUntil time.Time
}

// Messages returns the size of the largest batch that gets guesses.
func (p *Pace) Messages() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return max(p.messages, 1)
}

// Note takes a request with so many messages that has ended now, and the time that a request may take.
func (p *Pace) Note(messages int, took, allowed time.Duration, now time.Time) {
	fitting := int(float64(messages) * min(float64(allowed)/float64(max(took, 1)), growth))
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case took > allowed:
		// Quick addresses must not raise the limit again before the next call of the slow one.
		p.messages, p.heldUntil = min(p.messages, fitting), now.Add(allowed)
	case !now.Before(p.heldUntil):
		p.messages = max(p.messages, fitting)
	}
}
