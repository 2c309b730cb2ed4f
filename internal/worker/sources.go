package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/recordsize"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/commit"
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

const (
	// otherClusterLook is how often at least a worker asks another cluster for its topics, which tells whether it is there.
	otherClusterLook = 5 * time.Second
	// otherClusterRetry is the pause before a cluster that is away is asked again.
	otherClusterRetry = time.Second
)

// separate is an ingress with a reader of its own. Nothing of the application lies on another cluster and no group of it: how
// far a source is read is in the changelog alone, and a take-over knows nothing of it. Its sources come to the partitions
// once these run and the cluster answers, as those of an ingress topic that grows (see growth), so nobody else waits for
// it:
//
//	look     which topics and partitions there are                          a goroutine of its own, for as long as the worker runs
//	grow     start positions, or what the progress rows say, compared with the topics; their rows in the next transaction
//	read     once that is committed, by a client of its own
//
// Nothing is looked at for an ingress that shares topics of the application's cluster: its sources are taken over and grow
// with the others. All fields are the loop's.
type separate struct {
	*sources.Separate
	away    error           // why the cluster or one of its topics is not there, nil: all are
	stalled error           // why sources of it cannot begin, nil: nothing is in their way
	logged  error           // which of them the log has, nil: neither
	warned  map[string]bool // topics of which it was logged that they take larger records than the application's
}

// separates are the ingresses with readers of their own.
type separates struct {
	all        []*separate
	log        *slog.Logger
	background *background
	waiting    *prometheus.GaugeVec // 1 while an ingress waits, by ingress
	topics     *commit.Topics
	sizes      *recordsize.Limits // of the application's topics
	report     func()             // tells readiness that an ingress waits, or does no more: a deployment must not continue meanwhile
	extend     func()             // looks for sources that can begin
}

// findIngresses finds the ingresses of the module with readers of their own. Nothing is connected yet.
func (w *Worker) findIngresses() (all []*separate, err error) {
	found, err := sources.Separates(w.given.Module, w.clients.settings, w.clients.options...)
	for _, s := range found {
		one := &separate{Separate: s, warned: map[string]bool{}}
		all = append(all, one)
		if !s.OfOtherCluster() {
			w.log.Info("ingress shares a topic with an earlier one, its positions there are kept in the application's changelog", "ingress", s.Ingress.ID.String())
			continue
		}
		s.Settings = s.Settings.LogIn(w.given.renews(kafka.LoginOfIngress(w.given.Module, s.Ingress), s.Ingress.ID.String()))
		one.away, one.logged = errNotReached, errNotReached
		w.log.Info("ingress is read from another cluster, its positions are kept in the application's changelog",
			"ingress", s.Ingress.ID.String(), "brokers", s.Ingress.OtherCluster)
	}
	return all, err
}

// sourcesOf lists the ingresses for the search for partitions.
func sourcesOf(ingresses []*separate) (all []*sources.Separate) {
	for _, s := range ingresses {
		all = append(all, s.Separate)
	}
	return all
}

// errNotReached is why a cluster is not read when the worker has just begun.
var errNotReached = errors.New("not reached yet")

// watch looks at the cluster of an ingress until ctx is done.
func (ss *separates) watch(ctx context.Context, s *separate, every time.Duration) {
	for ctx.Err() == nil && s.OfOtherCluster() {
		err := s.Look(ctx)
		if ctx.Err() != nil {
			return
		}
		ss.background.post(func() { ss.looked(s, err) })
		wait := min(every, otherClusterLook)
		if err != nil {
			wait = min(every, otherClusterRetry)
		}
		if !kafka.Pause(ctx, wait) {
			return
		}
	}
}

// looked notes whether the cluster is there; only its ingress waits for it.
func (ss *separates) looked(s *separate, err error) {
	s.away = err
	ss.reportWait(s)
	ss.warnOfLarge(s)
	ss.extend()
}

// warnOfLarge says once of a topic that its records may be larger than the application's topics take, which were made
// without a look at another cluster.
func (ss *separates) warnOfLarge(s *separate) {
	most := int64(ss.sizes.RecordBytes())
	for _, t := range s.Topics() {
		if needed := t.Largest + topics.EnvelopeBytes; t.Largest > 0 && needed > most && !s.warned[t.Name] {
			s.warned[t.Name] = true
			ss.log.Warn("topic of another cluster allows larger records than the application's topics: "+
				"one that does not fit there compressed is an invalid record: raise max.message.bytes of the application's topics and restart",
				"topic", t.Name, "its_max_message_bytes", t.Largest, "changelog", ss.topics.Changelog,
				"dead_letter_topic", ss.topics.DeadLetter, "max_message_bytes", most, "needed", needed)
		}
	}
}

// stalled notes why sources of the cluster cannot begin, nil when they can. A cluster that answers a look may refuse what
// they need besides.
func (ss *separates) stalled(s *separate, err error) {
	s.stalled = err
	ss.reportWait(s)
}

// waits is why a cluster cannot be read, nil: it can.
func (s *separate) waits() error { return cmp.Or(s.away, s.stalled) }

// reportWait lets the log, the metric and readiness say whether an ingress waits for its cluster.
func (ss *separates) reportWait(s *separate) {
	name, err, waits := s.Ingress.ID.String(), s.waits(), 0.0
	switch {
	case err != nil && (s.logged == nil || s.logged.Error() != err.Error()):
		ss.log.Warn("ingress waits for its cluster", "ingress", name, "brokers", s.Ingress.OtherCluster, "error", err)
	case err == nil && s.logged != nil:
		ss.log.Info("ingress has its cluster", "ingress", name, "brokers", s.Ingress.OtherCluster)
	}
	s.logged = err
	if err != nil {
		waits = 1
	}
	ss.waiting.WithLabelValues(name).Set(waits)
	ss.report()
}

// away is what readiness waits for on other clusters, empty for nothing.
func (ss *separates) away() string {
	for _, s := range ss.all {
		if err := s.waits(); err != nil {
			return fmt.Sprintf("ingress %s waits for its cluster %s, the rest is at work: %v", s.Ingress.ID, strings.Join(s.Ingress.OtherCluster, ","), err)
		}
	}
	return ""
}
