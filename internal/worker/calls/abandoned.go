package calls

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// mostAbandoned is how many abandoned goroutines of an address make its retries wait. A retry may well
// succeed, for example on a new connection. But a message that always hangs must not add one for ever.
const mostAbandoned = 3

var errAbandonedRun = errors.New("earlier calls of this address still run after their time-out, and it is retried when one of them returns: " +
	"pass the function's context to all that it waits for, and restart the worker")

// abandoned has the code in this process that still runs after its call has failed. Any goroutine may use it.
type abandoned struct {
	count atomic.Int64 // spares healthy calls the lock

	mu   sync.Mutex
	all  map[any]abandonedCode // by the scratch of its goroutine, or by its protocol.StillRuns.Code
	upon map[protocol.Address]int
}

type abandonedCode struct {
	address protocol.Address
	since   time.Time
}

// addIf adds code if isAbandoned says so. That runs under the lock, so that the code cannot end before it is added.
func (a *abandoned) addIf(key any, address protocol.Address, isAbandoned func() bool) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if _, isKnown := a.all[key]; isKnown || !isAbandoned() {
		return false
	}
	if a.all == nil {
		a.all, a.upon = map[any]abandonedCode{}, map[protocol.Address]int{}
	}
	a.all[key] = abandonedCode{address, time.Now()}
	a.upon[address]++
	a.count.Add(1)
	return true
}

// StillRuns is invoker.Leftovers'.
func (a *abandoned) StillRuns(address protocol.Address, code context.Context) {
	if a.addIf(code, address, func() bool { return code.Err() == nil }) {
		context.AfterFunc(code, func() { a.remove(code) })
	}
}

// remove forgets code that has ended.
func (a *abandoned) remove(key any) {
	a.mu.Lock()
	defer a.mu.Unlock()
	address := a.all[key].address
	delete(a.all, key)
	a.upon[address]--
	if a.upon[address] == 0 {
		delete(a.upon, address)
	}
	a.count.Add(-1)
}

// hasTooMany reports whether the retries of an address must wait.
func (a *abandoned) hasTooMany(address protocol.Address) bool {
	if a.count.Load() < mostAbandoned {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.upon[address] >= mostAbandoned
}

// hindrances names the oldest code. Its message may be a dead letter by now, so nothing else tells of it.
func (a *abandoned) hindrances() []control.Hindrance {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.all) == 0 {
		return nil
	}
	var oldest abandonedCode
	for _, code := range a.all {
		if oldest.since.IsZero() || code.since.Before(oldest.since) {
			oldest = code
		}
	}
	return []control.Hindrance{{
		Kind: control.HindranceSlowCall, What: fmt.Sprintf("code of %.200s still runs after its call has failed", oldest.address), Since: &oldest.since,
		Why:    fmt.Sprintf("nothing can stop a goroutine, and the worker has abandoned %d", len(a.all)),
		Advice: "Let the code end with its context, and restart the worker; if a function needs so long, raise the endpoint's call time-out",
	}}
}
