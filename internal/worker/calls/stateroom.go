package calls

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// A stateRoom bounds the large states of the calls under way. The size of a state is known only once it
// is read, so it is not the dispatcher that waits for room, but the call. Addresses with small states go on
// meanwhile. Any goroutine may use it.
//
// A function alone may have the whole read budget. The more others have, the less it gets, so all
// together stay below twice the budget, and one that hangs leaves room for them. Each has one call in any case.
type stateRoom struct {
	budget atomic.Int64

	mu        sync.Mutex
	taken     int64
	functions map[protocol.TypeName]*functionRoom // those that have taken room
}

type functionRoom struct {
	taken   int64
	waiting []*roomWaiter // in the order of their arrival
}

type roomWaiter struct {
	bytes    int64
	admitted chan struct{}
}

// take returns true when the bytes have room, and false if ctx ends first. It calls beforeWait if there is no room at once.
func (r *stateRoom) take(ctx context.Context, fn protocol.TypeName, bytes int64, beforeWait func()) bool {
	w := &roomWaiter{bytes, make(chan struct{})}
	r.mu.Lock()
	if r.functions == nil {
		r.functions = map[protocol.TypeName]*functionRoom{}
	}
	f := r.functions[fn]
	if f == nil {
		f = &functionRoom{}
		r.functions[fn] = f
	}
	f.waiting = append(f.waiting, w)
	r.admit(f)
	waits := len(f.waiting) > 0
	r.mu.Unlock()
	if !waits {
		return true
	}
	beforeWait()
	select {
	case <-w.admitted:
		return true
	case <-ctx.Done():
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	i := slices.Index(f.waiting, w)
	if i >= 0 {
		f.waiting = slices.Delete(f.waiting, i, i+1)
	}
	return i < 0
}

// give ends a take that has succeeded.
func (r *stateRoom) give(fn protocol.TypeName, bytes int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.taken -= bytes
	r.functions[fn].taken -= bytes
	for name, f := range r.functions {
		r.admit(f)
		if f.taken == 0 {
			delete(r.functions, name)
		}
	}
}

func (r *stateRoom) admit(f *functionRoom) {
	for len(f.waiting) > 0 {
		w := f.waiting[0]
		if f.taken > 0 && r.taken+f.taken+2*w.bytes > 2*r.budget.Load() {
			return
		}
		r.taken, f.taken, f.waiting = r.taken+w.bytes, f.taken+w.bytes, f.waiting[1:]
		close(w.admitted)
	}
}
