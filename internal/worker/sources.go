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
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/recordsize"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/commit"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/health"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/sources"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/takeover"
)

// This file adds sources to partitions that already run: new partitions of ingress topics, and ingresses on other clusters.

// lookEvery is how often a worker asks whether ingress topics have got more partitions: one request for all of them.
const lookEvery = 30 * time.Second

// sourceDiscovery finds new sources of running partitions and starts to read them, while the partitions keep working. It has three steps:
//
//	find     a goroutine finds the start offsets from the group's offsets or the first record, as a take-over does
//	begin    the task gets the source; its progress row is in the worker's next transaction
//	read     starts once that row is committed, so that the start is the same after a crash; the reader's current fetch ends first, which may
//	         take fetch.max.wait.ms if no other records arrive
//
// An abort or a loss of the partitions cancels the discovery with its epoch. A later discovery finds the same sources again.
type sourceDiscovery struct {
	*takeover.Growth
	ingress *dedicatedIngress // the ingress of the sources; nil for the application's cluster
	began   time.Time
	tasks   map[int32]*task.Task
	added   []discoveredSource // set by begin
	placed  bool               // begin has put rows into the tasks
	cut     bool               // those rows are in a transaction that was cut
}

// sourceDiscoveries tracks the discoveries that are under way. Only the loop calls its methods, except for watch and those that look.
type sourceDiscoveries struct {
	env        *takeover.Env
	background *background
	shutdown   *shutdown
	stops      *health.Stops
	gone       *goneTopics
	epoch      *epoch
	partitions partitions
	dedicated  *dedicatedIngresses
	read       func(*task.Task, *task.Source) // begins to read a source

	underWay map[*dedicatedIngress]*sourceDiscovery // at most one for each cluster; the key nil is the application's cluster
	lookNow  chan struct{}                          // wakes watch early
	current  atomic.Pointer[sources.Sources]        // the current module's sources, for other goroutines
	lookJob  health.PeriodicJob
}

// discoveredSource is a source that a task was given.
type discoveredSource struct {
	task   *task.Task
	source *task.Source
	as     sources.Source
}

// watch checks the ingress topics for new partitions until ctx is done: periodically, and at once when a reader calls lookSoon after a fetch error.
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
		err := ds.look(ctx)
		if ctx.Err() != nil {
			return
		}
		ds.background.post(func() {
			ds.lookJob.Ended(err)
			if err == nil {
				ds.extend()
			}
		})
	}
}

// look asks the application's cluster which topics have grown, and which are gone.
func (ds *sourceDiscoveries) look(ctx context.Context) error {
	all := ds.current.Load()
	if err := all.Look(ctx); err != nil {
		return err
	}
	return ds.gone.Check(ctx, all, all.Names())
}

// lookAtOther is look for an ingress on another cluster.
func (ds *sourceDiscoveries) lookAtOther(ctx context.Context, s *dedicatedIngress) error {
	if err := s.Look(ctx); err != nil {
		return err
	}
	var names []string
	for _, t := range s.Topics() {
		names = append(names, t.Name)
	}
	return ds.gone.Check(ctx, ds.current.Load(), names)
}

// lookSoon makes watch check at once. Several pending requests cause one check.
func (ds *sourceDiscoveries) lookSoon() {
	select {
	case ds.lookNow <- struct{}{}:
	default:
	}
}

// extend starts discoveries for the sources that the running partitions lack: those that appeared after the take-over, and all sources on other clusters. One
// discovery runs for each cluster at a time, and its commit calls extend again.
func (ds *sourceDiscoveries) extend() {
	ds.extendFrom(nil)
	for _, s := range ds.dedicated.list {
		if s.OfOtherCluster() {
			ds.extendFrom(s)
		}
	}
}

func (ds *sourceDiscoveries) extendFrom(from *dedicatedIngress) {
	if before := ds.underWay[from]; ds.shutdown.stopping() || before != nil && !before.Cancelled() || !ds.stops.Due(discoveryOf(from), time.Now()) {
		return
	}
	delete(ds.underWay, from)
	d := &sourceDiscovery{ingress: from, began: time.Now(), tasks: map[int32]*task.Task{}}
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
		ds.stops.Forget(discoveryOf(from))
		if from != nil && from.away == nil && ds.shutdown.started {
			from.started = true
		}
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
		ds.failed(d, err)
		return
	}
	ds.stops.Resume(discoveryOf(d.ingress))
	for _, id := range d.Partitions() {
		p := ds.partitions[id]
		if p == nil || p.stage != running || p.task != d.tasks[id] {
			continue // revoked meanwhile: the next owner discovers the sources itself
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

// failed stops the discovery on one cluster. The sources that are read already go on.
func (ds *sourceDiscoveries) failed(d *sourceDiscovery, err error) {
	delete(ds.underWay, d.ingress)
	atStart := !ds.shutdown.started || d.ingress != nil && !d.ingress.started
	if ds.shutdown.survives(fmt.Errorf("begin to read new ingress partitions: %w", err), atStart) {
		ds.stops.Stop(discoveryOf(d.ingress), err, time.Now())
	}
}

// hindrances tells of a discovery on the application's cluster that has waited for long. Other clusters have dedicatedIngress.stalled.
func (ds *sourceDiscoveries) hindrances(worker string, now time.Time) []control.Hindrance {
	d := ds.underWay[nil]
	if d == nil || now.Sub(d.began) < control.LongWait {
		return nil
	}
	err := d.Waits()
	if err == nil {
		return nil
	}
	return []control.Hindrance{{
		Kind: control.HindranceRetrying, What: "worker " + worker + " cannot begin to read new ingress partitions", Why: err.Error(), Since: &d.began,
		Advice: "Remove the cause; the worker continues by itself",
	}}
}

// discoveryOf names the discovery for an ingress, which is nil for the application's cluster.
func discoveryOf(s *dedicatedIngress) health.Discovery {
	if s == nil {
		return ""
	}
	return health.Discovery(s.Ingress.ID.String())
}

// takeCut marks and returns the discoveries whose rows are in the transaction that is being cut.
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
		if ds.env.Sources.Has(a.as.Topic) { // a reload may have removed the topic meanwhile
			ds.read(p.task, a.source)
		}
	}
	ds.extend()
}

const (
	// otherClusterLook is the longest pause between two requests for another cluster's topics, which also show whether the cluster is reachable.
	otherClusterLook = 5 * time.Second
	// otherClusterRetry is the pause before an unreachable cluster is asked again.
	otherClusterRetry = time.Second
)

// dedicatedIngress is an ingress with a reader of its own, usually because it is on another cluster. The application has no topics and no group there: the read
// positions are only in the changelog, and a take-over ignores the ingress. Its sources are added by a sourceDiscovery once the partitions run and the cluster
// answers, so nothing else waits for that cluster:
//
//	look     a goroutine lists the topics and partitions, for as long as the worker runs
//	grow     a discovery compares start positions or progress rows with the topics, and puts the rows into the next transaction
//	read     the ingress's own client starts once these rows are committed
//
// An ingress on the application's cluster that shares a topic with an earlier ingress is dedicated too. It needs no such goroutine: its sources are taken over and
// discovered with the ordinary ones. Only the loop touches the fields.
type dedicatedIngress struct {
	*sources.Separate
	started bool            // the ingress has been read, or the worker has gone to work without it
	away    error           // why the cluster or one of its topics is unavailable, or nil
	stalled error           // why a discovery cannot start its sources, or nil
	logged  error           // the last logged of these two errors, or nil
	warned  map[string]bool // topics that warnOfLarge has logged
}

// dedicatedIngresses watches the clusters of the dedicated ingresses, and reports which ingress waits for its cluster.
type dedicatedIngresses struct {
	list            []*dedicatedIngress
	log             *slog.Logger
	background      *background
	waiting         *prometheus.GaugeVec // 1 while an ingress waits, by ingress
	topics          *commit.Topics
	sizes           *recordsize.Limits // the record size limits of the application's topics
	updateReadiness func()             // a waiting ingress makes the worker unready, so that a rollout pauses
	extend          func()             // sourceDiscoveries.extend

	look func(context.Context, *dedicatedIngress) error // sourceDiscoveries.lookAtOther
}

// findIngresses finds the module's dedicated ingresses. Nothing is connected yet.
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

func sourcesOf(ingresses []*dedicatedIngress) (all []*sources.Separate) {
	for _, s := range ingresses {
		all = append(all, s.Separate)
	}
	return all
}

// errNotReached is why a cluster is not read before the first check of that cluster has ended.
var errNotReached = errors.New("not reached yet")

// watch lists the topics of an ingress on another cluster again and again, until ctx is done.
func (all *dedicatedIngresses) watch(ctx context.Context, s *dedicatedIngress, every time.Duration) {
	for ctx.Err() == nil && s.OfOtherCluster() {
		err := all.look(ctx, s)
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

// looked handles the result of one check by watch. An error makes only this ingress wait.
func (all *dedicatedIngresses) looked(s *dedicatedIngress, err error) {
	s.away = err
	all.reportWait(s)
	all.warnOfLarge(s)
	all.extend()
}

// warnOfLarge warns once for each topic that allows larger records than the application's topics, whose limits were chosen without asking other clusters.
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

// stalled records why a discovery cannot start the ingress's sources, or nil. A cluster that lists its topics may still refuse other requests.
func (all *dedicatedIngresses) stalled(s *dedicatedIngress, err error) {
	s.stalled = err
	all.reportWait(s)
}

// waits returns why the ingress cannot be read, or nil.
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
		s.started = s.started || !errors.Is(err, errNotReached)
	}
	all.waiting.WithLabelValues(name).Set(waits)
	all.updateReadiness()
}

// away returns the reason for unreadiness if an ingress waits for its cluster, and otherwise "".
func (all *dedicatedIngresses) away() string {
	for _, s := range all.list {
		if err := s.waits(); err != nil {
			return fmt.Sprintf("ingress %s waits for its cluster %s, the rest is at work: %v", s.Ingress.ID, strings.Join(s.Ingress.OtherCluster, ","), err)
		}
	}
	return ""
}
