package worker

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/sources"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/takeover"
)

// lookEvery is how often a worker asks whether ingress topics have got more partitions: one request for all of them.
const lookEvery = 30 * time.Second

// growth brings sources that running partitions have got from found to read. Nothing else of these partitions waits
// for it:
//
//	find     on a goroutine: the group's offsets, the first record                       as a take-over does
//	begin    the task gets the source; its progress row is in the worker's next transaction
//	read     once that is committed, so that the start is the same after a crash; the reader's current fetch ends first, which may
//	         take fetch.max.wait.ms if no other records arrive
//
// An abort or a loss ends it with its epoch; what it had begun is found again.
type growth struct {
	*takeover.Growth
	separate *separate // whose sources they are; nil: those of the application's cluster
	tasks    map[int32]*task.Task
	added    []addition // from begin on
	placed   bool       // rows of it are among those that the tasks have collected
	cut      bool       // its rows are in a transaction
}

// growths are those that are on their way. Only the loop touches them, but for watch and lookSoon.
type growths struct {
	env        *takeover.Env
	background *background
	end        *ending
	epoch      *epoch
	partitions partitions
	separates  *separates
	read       func(*task.Task, *task.Source) // begins to read a source

	now     map[*separate]*growth           // at most one of each cluster; that of the application's is under nil
	lookNow chan struct{}                   // see watch
	looked  atomic.Pointer[sources.Sources] // those of the current module, for watch
	looking chore
}

// addition is a source that a task was given.
type addition struct {
	task   *task.Task
	source *task.Source
	as     sources.Source
}

// watch looks for new partitions of the ingress topics until ctx is done: now and then, and at once when
// a fetch met a partition or an answer that it did not expect.
func (gs *growths) watch(ctx context.Context, every time.Duration) {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-gs.lookNow:
		case <-ctx.Done():
			return
		}
		err := gs.looked.Load().Look(ctx)
		if ctx.Err() != nil {
			return
		}
		gs.background.post(func() {
			gs.looking.ended(err)
			if err == nil {
				gs.extend()
			}
		})
	}
}

// lookSoon asks for a look ahead of time; several such wishes become one look.
func (gs *growths) lookSoon() {
	select {
	case gs.lookNow <- struct{}{}:
	default:
	}
}

// extend begins to read what the running partitions have got since they were taken over, and everything of other
// clusters. One growth of each cluster is on its way at a time; its end looks again.
func (gs *growths) extend() {
	gs.extendFrom(nil)
	for _, s := range gs.separates.all {
		if s.OfOtherCluster() {
			gs.extendFrom(s)
		}
	}
}

func (gs *growths) extendFrom(from *separate) {
	if before := gs.now[from]; gs.end.stopping() || before != nil && !before.Cancelled() {
		return
	}
	delete(gs.now, from)
	g := &growth{separate: from, tasks: map[int32]*task.Task{}}
	if from == nil {
		g.Growth = gs.env.Growth(gs.epoch.ctx, nil, nil)
	} else {
		g.Growth = gs.env.Growth(gs.epoch.ctx, from.Separate, func(err error) {
			gs.background.post(func() {
				if !g.Cancelled() {
					gs.separates.stalled(from, err)
				}
			})
		})
	}
	for p := range gs.partitions.running() {
		found, err := g.Add(p.id, p.sources)
		if err != nil {
			gs.end.fail(err)
			return
		}
		if found {
			g.tasks[p.id] = p.task
		}
	}
	if len(g.tasks) == 0 {
		return
	}
	gs.now[from] = g
	gs.background.run(func() {
		err := g.Find()
		gs.background.post(func() { gs.found(g, err) })
	})
}

// found gives the tasks their new sources. They are not read yet.
func (gs *growths) found(g *growth, err error) {
	if g.separate != nil {
		gs.separates.stalled(g.separate, nil)
	}
	if g.Cancelled() || gs.now[g.separate] != g {
		return
	}
	if err != nil {
		gs.end.fail(fmt.Errorf("begin to read new ingress partitions: %w", err))
		return
	}
	for _, id := range g.Partitions() {
		p := gs.partitions[id]
		if p == nil || p.stage != running || p.task != g.tasks[id] {
			continue // revoked meanwhile: the next owner finds what it needs
		}
		for _, s := range g.SourcesOf(id) {
			progress, err := g.Progress(s)
			if err != nil {
				gs.end.fail(err)
				return
			}
			source := task.NewSource(s.Topic, s.Partition, g.Sources.TopicID(s.Topic), progress)
			source.Ingress = true
			p.task.Begin(source)
			g.added = append(g.added, addition{p.task, source, s})
			g.placed = true
		}
		for _, row := range g.Rows(id) {
			p.task.Put(row)
			g.placed = true
		}
	}
	if !g.placed {
		delete(gs.now, g.separate)
	}
}

// takeCut gives those whose rows are in the transaction that is being cut.
func (gs *growths) takeCut() (cut []*growth) {
	for _, g := range gs.now {
		if g.placed && !g.cut {
			g.cut = true
			cut = append(cut, g)
		}
	}
	return cut
}

// committed begins to read sources whose start is committed.
func (gs *growths) committed(g *growth) {
	if gs.now[g.separate] != g || g.Cancelled() {
		return
	}
	delete(gs.now, g.separate)
	for _, a := range g.added {
		p := gs.partitions[a.as.Owner]
		if p == nil || p.task != a.task || p.stage != running {
			continue
		}
		p.sources = append(p.sources, a.as)
		if gs.env.Sources.Has(a.as.Topic) { // else the module has lost it meanwhile
			gs.read(p.task, a.source)
		}
	}
	gs.extend()
}
