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

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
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

// sourceDiscovery finds new sources of running partitions, and begins to read them. Nothing else of these partitions waits
// for it:
//
//	find     on a goroutine: the group's offsets, the first record                       as a take-over does
//	begin    the task gets the source; its progress row is in the worker's next transaction
//	read     once that is committed, so that the start is the same after a crash; the reader's current fetch ends first, which may
//	         take fetch.max.wait.ms if no other records arrive
//
// An abort or a loss ends it with its epoch; what it had begun is found again.
type sourceDiscovery struct {
	*takeover.Growth
	ingress *dedicatedIngress // whose sources they are; nil: those of the application's cluster
	tasks   map[int32]*task.Task
	added   []discoveredSource // from begin on
	placed  bool               // rows of it are among those that the tasks have collected
	cut     bool               // its rows are in a transaction
}

// sourceDiscoveries has the discoveries that are under way. Only the loop touches them, but for watch and lookSoon.
type sourceDiscoveries struct {
	env        *takeover.Env
	background *background
	shutdown   *shutdown
	epoch      *epoch
	partitions partitions
	dedicated  *dedicatedIngresses
	read       func(*task.Task, *task.Source) // begins to read a source

	underWay map[*dedicatedIngress]*sourceDiscovery // at most one of each cluster; that of the application's is under nil
	lookNow  chan struct{}                          // see watch
	current  atomic.Pointer[sources.Sources]        // those of the current module, for watch
	lookJob  periodicJob
}

// discoveredSource is a source that a task was given.
type discoveredSource struct {
	task   *task.Task
	source *task.Source
	as     sources.Source
}

// watch looks for new partitions of the ingress topics until ctx is done: now and then, and at once when
// a fetch met a partition or an answer that it did not expect.
func (ds *sourceDiscoveries) watch(ctx context.Context, every time.Duration) {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ds.lookNow:
		case <-ctx.Done():
			return
		}
		err := ds.current.Load().Look(ctx)
		if ctx.Err() != nil {
			return
		}
		ds.background.post(func() {
			ds.lookJob.ended(err)
			if err == nil {
				ds.extend()
			}
		})
	}
}

// lookSoon asks for a look ahead of time; several such requests become one look.
func (ds *sourceDiscoveries) lookSoon() {
	select {
	case ds.lookNow <- struct{}{}:
	default:
	}
}

// extend begins to read what the running partitions have got since they were taken over, and everything of other
// clusters. One discovery of each cluster is on its way at a time; its end looks again.
func (ds *sourceDiscoveries) extend() {
	ds.extendFrom(nil)
	for _, s := range ds.dedicated.list {
		if s.OfOtherCluster() {
			ds.extendFrom(s)
		}
	}
}

func (ds *sourceDiscoveries) extendFrom(from *dedicatedIngress) {
	if before := ds.underWay[from]; ds.shutdown.stopping() || before != nil && !before.Cancelled() {
		return
	}
	delete(ds.underWay, from)
	d := &sourceDiscovery{ingress: from, tasks: map[int32]*task.Task{}}
	if from == nil {
		d.Growth = ds.env.Growth(ds.epoch.ctx, nil, nil)
	} else {
		d.Growth = ds.env.Growth(ds.epoch.ctx, from.Separate, func(err error) {
			ds.background.post(func() {
				if !d.Cancelled() {
					ds.dedicated.stalled(from, err)
				}
			})
		})
	}
	for p := range ds.partitions.running() {
		found, err := d.Add(p.id, p.sources)
		if err != nil {
			ds.shutdown.fail(err)
			return
		}
		if found {
			d.tasks[p.id] = p.task
		}
	}
	if len(d.tasks) == 0 {
		return
	}
	ds.underWay[from] = d
	ds.background.run(func() {
		err := d.Find()
		ds.background.post(func() { ds.begin(d, err) })
	})
}

// begin gives the tasks their new sources. They are not read yet.
func (ds *sourceDiscoveries) begin(d *sourceDiscovery, err error) {
	if d.ingress != nil {
		ds.dedicated.stalled(d.ingress, nil)
	}
	if d.Cancelled() || ds.underWay[d.ingress] != d {
		return
	}
	if err != nil {
		ds.shutdown.fail(fmt.Errorf("begin to read new ingress partitions: %w", err))
		return
	}
	for _, id := range d.Partitions() {
		p := ds.partitions[id]
		if p == nil || p.stage != running || p.task != d.tasks[id] {
			continue // revoked meanwhile: the next owner finds what it needs
		}
		for _, s := range d.SourcesOf(id) {
			progress, err := d.Progress(s)
			if err != nil {
				ds.shutdown.fail(err)
				return
			}
			source := task.NewSource(s.Topic, s.Partition, d.Sources.TopicID(s.Topic), progress)
			source.Ingress = true
			p.task.Begin(source)
			d.added = append(d.added, discoveredSource{p.task, source, s})
			d.placed = true
		}
		for _, row := range d.Rows(id) {
			p.task.Put(row)
			d.placed = true
		}
	}
	if !d.placed {
		delete(ds.underWay, d.ingress)
	}
}

// takeCut gives those whose rows are in the transaction that is being cut.
func (ds *sourceDiscoveries) takeCut() (cut []*sourceDiscovery) {
	for _, d := range ds.underWay {
		if d.placed && !d.cut {
			d.cut = true
			cut = append(cut, d)
		}
	}
	return cut
}

// committed begins to read sources whose start is committed.
func (ds *sourceDiscoveries) committed(d *sourceDiscovery) {
	if ds.underWay[d.ingress] != d || d.Cancelled() {
		return
	}
	delete(ds.underWay, d.ingress)
	for _, a := range d.added {
		p := ds.partitions[a.as.Owner]
		if p == nil || p.task != a.task || p.stage != running {
			continue
		}
		p.sources = append(p.sources, a.as)
		if ds.env.Sources.Has(a.as.Topic) { // else the module has lost it meanwhile
			ds.read(p.task, a.source)
		}
	}
	ds.extend()
}

const (
	// otherClusterLook is how often at least a worker asks another cluster for its topics, which tells whether it is there.
	otherClusterLook = 5 * time.Second
	// otherClusterRetry is the pause before a cluster that is away is asked again.
	otherClusterRetry = time.Second
)

// dedicatedIngress is an ingress with a reader of its own. Nothing of the application lies on another cluster and no group of it: how
// far a source is read is in the changelog alone, and a take-over knows nothing of it. Its sources come to the partitions
// once these run and the cluster answers, as those of an ingress topic that grows (see sourceDiscovery), so nobody else waits for
// it:
//
//	look     which topics and partitions there are                          a goroutine of its own, for as long as the worker runs
//	grow     start positions, or what the progress rows say, compared with the topics; their rows in the next transaction
//	read     once that is committed, by a client of its own
//
// Nothing is looked at for an ingress that shares topics of the application's cluster: its sources are taken over and grow
// with the others. All fields are the loop's.
type dedicatedIngress struct {
	*sources.Separate
	away    error           // why the cluster or one of its topics is not there, nil: all are
	stalled error           // why sources of it cannot begin, nil: nothing is in their way
	logged  error           // which of them the log has, nil: neither
	warned  map[string]bool // topics of which it was logged that they take larger records than the application's
}

// dedicatedIngresses are the ingresses with readers of their own.
type dedicatedIngresses struct {
	list            []*dedicatedIngress
	log             *slog.Logger
	background      *background
	waiting         *prometheus.GaugeVec // 1 while an ingress waits, by ingress
	topics          *commit.Topics
	sizes           *recordsize.Limits // of the application's topics
	updateReadiness func()             // tells readiness that an ingress waits, or does no more: a deployment must not continue meanwhile
	extend          func()             // looks for sources that can begin
}

// findIngresses finds the ingresses of the module with readers of their own. Nothing is connected yet.
func (w *Worker) findIngresses() (all []*dedicatedIngress, err error) {
	found, err := sources.Separates(w.given.Module, w.clients.settings, w.clients.options...)
	for _, s := range found {
		one := &dedicatedIngress{Separate: s, warned: map[string]bool{}}
		all = append(all, one)
		if !s.OfOtherCluster() {
			w.log.Info("ingress shares a topic with an earlier one, its positions there are kept in the application's changelog", "ingress", s.Ingress.ID.String())
			continue
		}
		s.Settings = s.Settings.LogIn(w.given.renewPasswordOnRefusal(kafka.LoginOfIngress(w.given.Module, s.Ingress), s.Ingress.ID.String()))
		one.away, one.logged = errNotReached, errNotReached
		w.log.Info("ingress is read from another cluster, its positions are kept in the application's changelog",
			"ingress", s.Ingress.ID.String(), "brokers", s.Ingress.OtherCluster)
	}
	return all, err
}

// sourcesOf lists the ingresses for the search for partitions.
func sourcesOf(ingresses []*dedicatedIngress) (all []*sources.Separate) {
	for _, s := range ingresses {
		all = append(all, s.Separate)
	}
	return all
}

// errNotReached is why a cluster is not read when the worker has just begun.
var errNotReached = errors.New("not reached yet")

// watch looks at the cluster of an ingress until ctx is done.
func (all *dedicatedIngresses) watch(ctx context.Context, s *dedicatedIngress, every time.Duration) {
	for ctx.Err() == nil && s.OfOtherCluster() {
		err := s.Look(ctx)
		if ctx.Err() != nil {
			return
		}
		all.background.post(func() { all.looked(s, err) })
		wait := min(every, otherClusterLook)
		if err != nil {
			wait = min(every, otherClusterRetry)
		}
		if !backoff.Sleep(ctx, wait) {
			return
		}
	}
}

// looked notes whether the cluster is there; only its ingress waits for it.
func (all *dedicatedIngresses) looked(s *dedicatedIngress, err error) {
	s.away = err
	all.reportWait(s)
	all.warnOfLarge(s)
	all.extend()
}

// warnOfLarge says once of a topic that its records may be larger than the application's topics take, which were made
// without a look at another cluster.
func (all *dedicatedIngresses) warnOfLarge(s *dedicatedIngress) {
	most := int64(all.sizes.RecordBytes())
	for _, t := range s.Topics() {
		if needed := t.Largest + topics.EnvelopeBytes; t.Largest > 0 && needed > most && !s.warned[t.Name] {
			s.warned[t.Name] = true
			all.log.Warn("topic of another cluster allows larger records than the application's topics: "+
				"one that does not fit there compressed is an invalid record: raise max.message.bytes of the application's topics and restart",
				"topic", t.Name, "its_max_message_bytes", t.Largest, "changelog", all.topics.Changelog,
				"dead_letter_topic", all.topics.DeadLetter, "max_message_bytes", most, "needed", needed)
		}
	}
}

// stalled notes why sources of the cluster cannot begin, nil when they can. A cluster that answers a look may refuse what
// they need besides.
func (all *dedicatedIngresses) stalled(s *dedicatedIngress, err error) {
	s.stalled = err
	all.reportWait(s)
}

// waits is why a cluster cannot be read, nil: it can.
func (s *dedicatedIngress) waits() error { return cmp.Or(s.away, s.stalled) }

// reportWait lets the log, the metric and readiness say whether an ingress waits for its cluster.
func (all *dedicatedIngresses) reportWait(s *dedicatedIngress) {
	name, err, waits := s.Ingress.ID.String(), s.waits(), 0.0
	switch {
	case err != nil && (s.logged == nil || s.logged.Error() != err.Error()):
		all.log.Warn("ingress waits for its cluster", "ingress", name, "brokers", s.Ingress.OtherCluster, "error", err)
	case err == nil && s.logged != nil:
		all.log.Info("ingress has its cluster", "ingress", name, "brokers", s.Ingress.OtherCluster)
	}
	s.logged = err
	if err != nil {
		waits = 1
	}
	all.waiting.WithLabelValues(name).Set(waits)
	all.updateReadiness()
}

// away is what readiness waits for on other clusters, empty for nothing.
func (all *dedicatedIngresses) away() string {
	for _, s := range all.list {
		if err := s.waits(); err != nil {
			return fmt.Sprintf("ingress %s waits for its cluster %s, the rest is at work: %v", s.Ingress.ID, strings.Join(s.Ingress.OtherCluster, ","), err)
		}
	}
	return ""
}
