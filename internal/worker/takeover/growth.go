package takeover

import (
	"context"
	"fmt"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/sources"
)

// Growth finds where sources begin that running partitions have got since they were taken over: new partitions of ingress
// topics, and everything of other clusters, so that no take-over waits for one of these.
type Growth struct {
	startFinder
	seen []sources.Topic // of another cluster, once for all: the row of a topic goes with the starts of its sources
}

// Growth looks for new sources until ctx is done: those of another cluster, or of the application's when separate is nil.
// Stalled is told why sources of another cluster cannot begin, as often as it is tried.
func (e *Env) Growth(ctx context.Context, separate *sources.Separate, stalled func(error)) *Growth {
	g := &Growth{startFinder: startFinder{Env: e, ctx: ctx, separate: separate, stalled: stalled, sources: map[int32][]sources.Source{}}}
	if separate == nil {
		g.topics = e.presentTopics(e.Sources.Names())
		return g
	}
	g.seen = separate.Topics()
	for _, t := range g.seen {
		g.topics = append(g.topics, t.Name)
	}
	g.topics = e.presentTopics(g.topics)
	return g
}

// Add adds what a partition has not begun; has are the sources that it reads. It reports whether there is something. A
// partition may have to begin with a topic of which it reads nothing, of another cluster or new in the module: the row that says so
// tells partitions apart that the topic gets later.
func (g *Growth) Add(id int32, has []sources.Source) (found bool, err error) {
	var fresh []sources.Source
	if g.separate == nil {
		fresh = added(has, g.Sources.Of(id))
	} else {
		fresh = added(has, sources.In(g.seen, id, g.Plan.Partitions))
	}
	fresh = g.presentSources(fresh)
	found = len(fresh) > 0
	marked := g.presentTopics(g.Sources.Later)
	if g.separate != nil {
		marked = g.topics
	}
	for _, topic := range marked {
		row, err := g.Store.Get(id, state.IngressKey(topic))
		if err != nil {
			return false, err
		}
		found = found || row == nil
	}
	if found {
		g.partitions = append(g.partitions, id)
		g.sources[id] = fresh
	}
	return found, nil
}

// added are the sources of now that are not among those of before.
func added(before, now []sources.Source) (fresh []sources.Source) {
	has := map[sources.Source]bool{}
	for _, s := range before {
		has[s] = true
	}
	for _, s := range now {
		if !has[s] {
			fresh = append(fresh, s)
		}
	}
	return fresh
}

// Find finds where the sources begin.
func (g *Growth) Find() error {
	err := g.retry("the ingress topics", func() (bool, error) { return true, g.checkTopics(g.topics) })
	if err != nil {
		return err
	}
	if err := g.retry("stable offsets", g.fetchOffsets); err != nil {
		return err
	}
	return g.find()
}

// Cancelled reports whether the sources are no longer wanted.
func (g *Growth) Cancelled() bool { return g.ctx.Err() != nil }

// Partitions are those that have got sources.
func (g *Growth) Partitions() []int32 { return g.partitions }

// SourcesOf are the new sources of a partition.
func (g *Growth) SourcesOf(id int32) []sources.Source { return g.sources[id] }

// Rows are to be committed with the progress rows of a partition's new sources, before these are read.
func (g *Growth) Rows(id int32) []state.Row { return g.ingressRows(id) }

// Progress is how far a source is: as it was found to begin, else what another owner has left.
func (g *Growth) Progress(s sources.Source) (state.Progress, error) {
	if found := g.findings[s.Owner]; found != nil {
		for _, start := range found.starts {
			if start.Source == s {
				return state.Progress{Position: start.offset}, nil
			}
		}
	}
	progress, known, err := task.Progress(g.Store.Partition(s.Owner), s.Topic, s.Partition)
	if err == nil && !known {
		err = ErrNoProgress(s)
	}
	return progress, err
}

// ErrNoProgress is the error for a source without a progress row in a partition that is restored.
func ErrNoProgress(s sources.Source) error {
	return fmt.Errorf("no progress row of topic %s partition %d: the state folder is damaged, remove it and start again", s.Topic, s.Partition)
}
