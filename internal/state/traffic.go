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
	// mostOverfull is how many times its ideal size a level may have while compactions wait.
	mostOverfull = 2
)

// traffic is what Pebble has been given to do since its compactions last caught up.
type traffic struct {
	rows, reads, flushes atomic.Int64
	flushedAt            atomic.Pointer[time.Time]
}

func (t *traffic) flushed() {
	t.flushedAt.Store(new(time.Now()))
	t.flushes.Add(1)
}

// caughtUp begins to count anew, from the flushes that are still to be compacted. Half of the rows
// and reads stay, because the next decision may come before any others do.
func (t *traffic) caughtUp(flushes int64) {
	t.rows.Add(-t.rows.Load() / 2)
	t.reads.Add(-t.reads.Load() / 2)
	t.flushes.Store(min(flushes, t.flushes.Load())) // the others are from before the start
}

// deferral returns for how long a compaction should wait for more flushes. It should not wait if that is not positive.
func (t *traffic) deferral() time.Duration {
	flushes, rows := t.flushes.Load(), t.rows.Load()
	if flushes == 0 || flushes >= mostDeferred || rows < replayRowsLimit/2 || t.reads.Load()*rowsPerRead > rows {
		return 0
	}
	return min(deferFor-time.Since(*t.flushedAt.Load()), deferStep)
}
