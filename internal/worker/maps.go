package worker

import (
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/task/states"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/calls"
)

// advisePrefetch takes a call that needs another round.
func (w *runningWorker) advisePrefetch(c *calls.Call) {
	if name, costly := c.CostlyMap(w.now); costly {
		w.log.Warn("the reads of a map cost many further requests, which slows its function", "function", c.Target.Type.String(), "map", name,
			"advice", "name the keys and ranges in prefetch (WithPrefetch in Go), or read them at once with get_many (LookupMany) or a range")
	}
}

// mapSweeper runs the searches of the tasks' sweeps beside the loop, one at a time. Only the loop touches it.
type mapSweeper struct {
	searching bool
	restUntil time.Time
}

// idleSearchRest is how many times its own duration the sweeper rests after a search that has found
// nothing to delete.
const idleSearchRest = 3

// sweepMaps starts the next search that is due, and returns when to be called again.
func (w *runningWorker) sweepMaps() (again time.Time) {
	s := &w.mapSweeper
	if w.now.Before(s.restUntil) {
		return s.restUntil
	}
	for p := range w.partitions.running() { // Their order is random, so each gets its turn.
		if s.searching || len(w.drains) > 0 { // A drain waits until nothing is left to commit.
			break
		}
		if search := p.task.States.SearchMaps(w.now, w.next.spareForSweeps()); search != nil {
			w.searchMaps(p.task, search)
		}
	}
	return w.now.Add(idle)
}

func (w *runningWorker) searchMaps(t *task.Task, search *states.MapSearch) {
	s := &w.mapSweeper
	s.searching = true
	w.background.run(func() {
		began := time.Now()
		search.Run()
		took := time.Since(began)
		w.background.post(func() {
			s.searching = false
			if !w.partitions.runs(t) || w.shutdown.stopping() {
				return
			}
			rows, err := t.States.SweepMaps(search, w.now)
			if err != nil {
				w.shutdown.fail(err)
			}
			if rows == 0 {
				s.restUntil = w.now.Add(min(idleSearchRest*took, sweepEvery))
			}
			w.next.swept += rows
			w.metrics.maps.swept.Add(float64(rows))
		})
	})
}
