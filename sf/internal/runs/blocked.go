package runs

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// blockedRuns has the runs whose code neither waits nor ends. Nothing can stop their goroutines, and each
// replay would add another one. So until such a goroutine ends, the calls of its address fail at once.
type blockedRuns struct {
	count atomic.Int64 // spares other replays the lock

	mu sync.Mutex
	of map[statefun.Address]error
}

// refusal returns the error of an address whose code still runs, or nil.
func (b *blockedRuns) refusal(self statefun.Address) error {
	if b.count.Load() == 0 {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.of[self]
}

// set notes the error of an address, or with nil that its code has ended. It returns how many are blocked.
func (b *blockedRuns) set(self statefun.Address, err error) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.of == nil {
		b.of = map[statefun.Address]error{}
	}
	b.of[self] = err
	if err == nil {
		delete(b.of, self)
	}
	b.count.Store(int64(len(b.of)))
	return len(b.of)
}

// abandon fails a run whose code has not reached a wait in time, and leaves its goroutine behind.
func (r *run) abandon() {
	r.blame(r.atLastUse(fmt.Errorf("the code of the workflow has not reached a wait within %s after this line: "+
		"time.Sleep, channels, locks and the network belong in a step. A loop must end at an error, and not select a ready Future again", blockedAfter)))
	code, cancel := context.WithCancel(context.Background())
	var err error = &protocol.StillRuns{Err: r.firstBug(), Code: code}
	r.bug.Store(&err)
	blocked := r.Cache.blocked.set(r.self, err)
	r.logger.Error("the code of a workflow is abandoned, and its run waits until it ends or the process is restarted",
		"address", r.self.String(), "abandoned", blocked)
	release := func() {
		r.Cache.blocked.set(r.self, nil)
		cancel()
	}
	if !r.atEnd.CompareAndSwap(nil, &release) {
		release()
	}
	if !r.isDead.Swap(true) {
		close(r.resume)
	}
}

// noteEnd is the last thing that the goroutine of the code does.
func (r *run) noteEnd() {
	if release := r.atEnd.Swap(new(func())); release != nil {
		(*release)()
	}
	close(r.parked)
}
