package state

import (
	"sync/atomic"
	"time"
)

// Each flush spans all partitions, so each compaction of flushes rewrites the whole level below. Pebble begins one after two flushes, because each
// layer makes its reads slower. But while the filters and the row cache answer nearly all reads, one compaction can take many flushes.
const (
	// mostDeferred is the number of flushes for which a compaction waits at most.
	mostDeferred = 10
	// deferFor is how long a compaction waits for the next flush. At 15,000 rows a second, flushes
	// are that far apart. Every deferStep it is checked whether reads have become frequent.
	deferFor  = 10 * time.Second
	deferStep = time.Second
	// rowsPerRead is how many rows must be written for each read that reaches Pebble, or nothing is deferred.
	rowsPerRead = 4
	// readsPerScan is what a scan counts for: no filter of Pebble spares it a layer.
	readsPerScan = 4
)

// traffic is what Pebble has been given to do since it last had nothing to compact.
type traffic struct {
	rows, reads, flushes atomic.Int64
	flushedAt            atomic.Pointer[time.Time]
}

func (t *traffic) flushed() {
	t.flushedAt.Store(new(time.Now()))
	t.flushes.Add(1)
}

// compacted begins to count anew.
func (t *traffic) compacted() {
	t.rows.Store(0)
	t.reads.Store(0)
	t.flushes.Store(0)
}

// deferral returns for how long a compaction should wait for more flushes. It should not wait if that is not positive.
func (t *traffic) deferral() time.Duration {
	flushes, rows := t.flushes.Load(), t.rows.Load()
	if flushes == 0 || flushes >= mostDeferred || rows < replayRowsLimit/2 || t.reads.Load()*rowsPerRead > rows {
		return 0
	}
	return min(deferFor-time.Since(*t.flushedAt.Load()), deferStep)
}
