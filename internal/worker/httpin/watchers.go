package httpin

import (
	"sync"
	"sync/atomic"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// watchers are the reads that wait for rows of this worker's store. Any goroutine may use them.
type watchers struct {
	count atomic.Int64 // spares commits the lock and the look at their rows while no read waits

	mu    sync.Mutex
	byKey map[string]map[chan struct{}]bool
}

// add returns a channel that has an element whenever one of the states may have changed since the last element was taken.
func (w *watchers) add(of protocol.Address, names []string) (changed <-chan struct{}, remove func()) {
	c, keys := make(chan struct{}, 1), make([]string, len(names))
	w.mu.Lock()
	defer w.mu.Unlock()
	w.count.Add(1)
	for i, name := range names {
		keys[i] = string(state.ValueKey(of, name))
		if w.byKey[keys[i]] == nil {
			w.byKey[keys[i]] = map[chan struct{}]bool{}
		}
		w.byKey[keys[i]][c] = true
	}
	return c, func() { w.remove(c, keys) }
}

func (w *watchers) remove(c chan struct{}, keys []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.count.Add(-1)
	for _, key := range keys {
		delete(w.byKey[key], c)
		if len(w.byKey[key]) == 0 {
			delete(w.byKey, key)
		}
	}
}

// stored wakes the reads of rows that have reached the store.
func (w *watchers) stored(rows []state.Row) {
	if w.count.Load() == 0 {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range rows {
		wake(w.byKey[string(rows[i].Key)])
	}
}

// moved wakes all reads, each of which then finds out whether its partition is still here.
func (w *watchers) moved() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, reads := range w.byKey {
		wake(reads)
	}
}

func wake(reads map[chan struct{}]bool) {
	for c := range reads {
		select {
		case c <- struct{}{}:
		default:
		}
	}
}
