package state

import (
	"slices"
	"sync"
	"weak"
)

const (
	// leastLargeRow is the size from which readers share a value.
	leastLargeRow = 32 << 10
	// mostLargeRows bounds the keys that are remembered.
	mostLargeRows = 4096
)

// largeRows lets the readers of a large value share one copy. Each call of a long run gets all pages of
// its journal, and copying them would take a time that grows with the square of the run's length.
//
// It keeps no value alive, so it needs no budget. A value is read again after a garbage collection, and
// between two of these a process allocates about as much as it holds. Any goroutine may use it.
type largeRows struct {
	mu      sync.Mutex
	rows    map[string]largeRow
	changes uint64 // counts the writes of the store
}

type largeRow struct {
	partition int32
	value     weak.Pointer[[]byte]
}

// get returns nil for a value that it does not have. The number is for keep.
func (l *largeRows) get(p int32, key []byte) (value []byte, changes uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if row, has := l.rows[string(key)]; has && row.partition == p {
		if kept := row.value.Value(); kept != nil {
			return *kept, l.changes
		}
	}
	return nil, l.changes
}

// keep takes a value that was read after get. A write since then may have replaced it.
func (l *largeRows) keep(p int32, key, value []byte, changes uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if changes != l.changes {
		return
	}
	if l.rows == nil || len(l.rows) == mostLargeRows {
		l.rows = map[string]largeRow{}
	}
	l.rows[string(key)] = largeRow{p, weak.Make(new(slices.Clip(value)))}
}

// drop must follow each write of rows.
func (l *largeRows) drop(written []Row) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.changes++
	for i := 0; i < len(written) && len(l.rows) > 0; i++ {
		if _, has := l.rows[string(written[i].Key)]; has { //nolint:staticcheck // Unlike delete, this never copies the key.
			delete(l.rows, string(written[i].Key))
		}
	}
}

func (l *largeRows) empty() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rows, l.changes = nil, l.changes+1
}
