package state

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// eagerDB always has a compaction to run.
type eagerDB struct {
	pebble.DBForCompaction
	begun   atomic.Bool
	metrics pebble.Metrics
}

func (db *eagerDB) Metrics() *pebble.Metrics { return &db.metrics }

func (*eagerDB) GetWaitingCompaction() (bool, pebble.WaitingCompaction) {
	return true, pebble.WaitingCompaction{}
}

func (db *eagerDB) Schedule(pebble.CompactionGrantHandle) bool { return !db.begun.Swap(true) }

func TestACompactionWaitsOnlyWhileManyRowsAreWrittenAndFewAreRead(t *testing.T) {
	for name, given := range map[string]struct {
		rows, reads, flushes int64
		waits                bool
	}{
		"new addresses":  {300_000, 10_000, 2, true},
		"many reads":     {300_000, 100_000, 2, false},
		"few large rows": {100, 0, 2, false},
		"enough flushes": {3_000_000, 0, mostDeferred, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			db := &eagerDB{}
			c := &compactions{db: db, traffic: &traffic{}}
			c.open()
			c.traffic.rows.Store(given.rows)
			c.traffic.reads.Store(given.reads)
			for range given.flushes {
				c.traffic.flushed()
			}
			if begins, _ := c.TrySchedule(); begins == given.waits {
				t.Errorf("%s: the compaction begins at once: %v", name, begins)
			}
			time.Sleep(deferFor)
			if synctest.Wait(); db.begun.Load() != given.waits {
				t.Errorf("%s: the compaction begins when no flush follows: %v", name, db.begun.Load())
			}
		})
	}
}

func TestACompactionWaitsForSlowFlushesUntilReadsBegin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := &eagerDB{}
		c := &compactions{db: db, traffic: &traffic{}}
		c.open()
		c.traffic.rows.Store(replayRowsLimit)
		c.traffic.flushed()
		c.TrySchedule()
		time.Sleep(replayRowsLimit * time.Second / 20_000)
		if db.begun.Load() {
			t.Error("at 20,000 rows a second, the compaction does not wait for the next flush")
		}
		c.traffic.reads.Store(replayRowsLimit)
		time.Sleep(deferStep)
		if synctest.Wait(); !db.begun.Load() {
			t.Error("the compaction waits in spite of many reads")
		}
	})
}

func TestACompactionWaitsAgainOnceLittleIsLeft(t *testing.T) {
	for name, left := range map[string]struct {
		layers int32
		fill   float64
		waits  bool
	}{
		"the flushes that came meanwhile": {3, 1.2, true},
		"many flushes":                    {8, 1.2, false},
		"an overfull level":               {3, 2.5, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			db := &eagerDB{}
			c := &compactions{db: db, traffic: &traffic{}}
			c.open()
			for range mostDeferred {
				c.traffic.rows.Add(replayRowsLimit / 3)
				c.traffic.flushed()
			}
			_, running := c.TrySchedule()
			db.metrics.Levels[0].Sublevels, db.metrics.Levels[5].FillFactor = left.layers, left.fill
			if running.Done(); db.begun.Load() == left.waits {
				t.Errorf("%s: the next compaction begins at once: %v", name, db.begun.Load())
			}
			time.Sleep(deferFor)
			if synctest.Wait(); !db.begun.Load() {
				t.Errorf("%s: the next compaction still waits although no flush follows", name)
			}
		})
	}
}
