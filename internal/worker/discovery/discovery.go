// Package discovery adds sources to partitions that already run: new partitions of ingress topics, and ingresses on other clusters (dedicated.go).
// It also finds the ingress topics that were deleted while they are read (gone.go).
package discovery

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/health"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/sources"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/takeover"
)

// Discovery finds new sources of running partitions and starts to read them, while the partitions keep working. It has three steps:
//
//	find     a goroutine finds the start offsets from the group's offsets or the first record, as a take-over does
//	begin    the task gets the source; its progress row is in the worker's next transaction
//	read     starts once that row is committed, so that the start is the same after a crash; the reader's current fetch ends first, which may
//	         take fetch.max.wait.ms if no other records arrive
//
// An abort or a loss of the partitions cancels the discovery with its epoch. A later discovery finds the same sources again.
type Discovery struct {
	*takeover.Growth
	ingress *Dedicated // the ingress of the sources; nil for the application's cluster
	began   time.Time
	tasks   map[int32]*task.Task
	added   []discoveredSource // set by begin
	placed  bool               // begin has put rows into the tasks
	cut     bool               // those rows are in a transaction that was cut
}

// Discoveries tracks the discoveries that are under way. Only the worker's loop may call its methods, unless their comments say otherwise.
type Discoveries struct {
	Config
	GoneTopics *GoneTopics

	env      *takeover.Env
	underWay map[*Dedicated]*Discovery       // at most one for each cluster; the key nil is the application's cluster
	lookNow  chan struct{}                   // wakes Watch early
	current  atomic.Pointer[sources.Sources] // env.Sources, for other goroutines
}

// New returns Discoveries of which none is under way. Use must be called before any other method.
func New(c Config) *Discoveries {
	ds := &Discoveries{Config: c, underWay: map[*Dedicated]*Discovery{}, lookNow: make(chan struct{}, 1)}
	ds.GoneTopics = &GoneTopics{ds: ds, suspects: map[string]time.Time{}}
	return ds
}

// Use sets the module and the sources with which further discoveries begin. The worker calls it at its start, and after a reload.
func (ds *Discoveries) Use(env *takeover.Env) {
	ds.env = env
	ds.current.Store(env.Sources)
}

// Sources returns the sources of the current module. Any goroutine may call it.
func (ds *Discoveries) Sources() *sources.Sources { return ds.current.Load() }

// discoveredSource is a source that a task was given.
type discoveredSource struct {
	task   *task.Task
	source *task.Source
}

// Watch checks the ingress topics for new partitions until ctx is done: periodically, and at once when a reader calls LookSoon after a fetch error.
// It needs a goroutine of its own.
func (ds *Discoveries) Watch(ctx context.Context, every time.Duration) {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ds.lookNow:
		case <-ctx.Done():
			return
		}
		ds.Look(ctx)
	}
}

// Look checks the ingress topics once, and hands the result to the loop. It asks the brokers, so the loop must not call it.
func (ds *Discoveries) Look(ctx context.Context) {
	err := ds.lookAtOwn(ctx)
	if ctx.Err() != nil {
		return
	}
	ds.Loop.Post(func() {
		ds.Looks.Ended(err)
		if err == nil {
			ds.Extend()
		}
	})
}

// lookAtOwn asks the application's cluster which topics have grown, and which are gone.
func (ds *Discoveries) lookAtOwn(ctx context.Context) error {
	all := ds.Sources()
	if err := all.Look(ctx); err != nil {
		return err
	}
	return ds.GoneTopics.Check(ctx, all, all.Names())
}

// LookSoon makes Watch check at once. Several pending requests cause one check. Any goroutine may call it.
func (ds *Discoveries) LookSoon() {
	select {
	case ds.lookNow <- struct{}{}:
	default:
	}
}

// Extend starts discoveries for the sources that the running partitions lack: those that appeared after the take-over, and all sources on other clusters. One
// discovery runs for each cluster at a time, and its commit calls Extend again.
func (ds *Discoveries) Extend() {
	ds.extendFrom(nil)
	for _, s := range ds.Dedicated {
		if s.OfOtherCluster() {
			ds.extendFrom(s)
		}
	}
}

func (ds *Discoveries) extendFrom(from *Dedicated) {
	step := ds.Loop.Step()
	if before := ds.underWay[from]; step.Stopping || before != nil && !before.Cancelled() || !ds.Stops.Due(discoveryOf(from), time.Now()) {
		return
	}
	delete(ds.underWay, from)
	d := &Discovery{ingress: from, began: time.Now(), tasks: map[int32]*task.Task{}}
	if from == nil {
		d.Growth = ds.env.Growth(step.Epoch, nil, nil)
	} else {
		d.Growth = ds.env.Growth(step.Epoch, from.Separate, func(err error) {
			ds.Loop.Post(func() {
				if !d.Cancelled() {
					ds.stalled(from, err)
				}
			})
		})
	}
	for t, known := range ds.Loop.Running() {
		found, err := d.Add(t.Partition, known)
		if err != nil {
			ds.Loop.Fail(err)
			return
		}
		if found {
			d.tasks[t.Partition] = t
		}
	}
	if len(d.tasks) == 0 {
		ds.Stops.Forget(discoveryOf(from))
		if from != nil && from.away == nil && step.Started {
			from.started = true
		}
		return
	}
	ds.underWay[from] = d
	ds.env.Spawn(func() {
		err := d.Find()
		ds.Loop.Post(func() { ds.begin(d, err) })
	})
}

// begin gives the tasks their new sources. They are not read yet.
func (ds *Discoveries) begin(d *Discovery, err error) {
	if d.ingress != nil {
		ds.stalled(d.ingress, nil)
	}
	if d.Cancelled() || ds.underWay[d.ingress] != d {
		return
	}
	if err != nil {
		ds.failed(d, err)
		return
	}
	ds.Stops.Resume(discoveryOf(d.ingress))
	for _, id := range d.Partitions() {
		t := d.tasks[id]
		if t == nil || !ds.Loop.Runs(t) {
			continue // revoked meanwhile: the next owner discovers the sources itself
		}
		for _, s := range d.SourcesOf(id) {
			progress, err := d.Progress(s)
			if err != nil {
				ds.Loop.Fail(err)
				return
			}
			source := task.NewSource(s.Topic, s.Partition, d.Sources.TopicID(s.Topic), progress)
			source.Ingress = true
			t.Begin(source)
			d.added = append(d.added, discoveredSource{t, source})
			d.placed = true
		}
		for _, row := range d.Rows(id) {
			t.Put(row)
			d.placed = true
		}
	}
	if !d.placed {
		delete(ds.underWay, d.ingress)
	}
}

// failed stops the discovery on one cluster. The sources that are read already go on.
func (ds *Discoveries) failed(d *Discovery, err error) {
	delete(ds.underWay, d.ingress)
	atStart := !ds.Loop.Step().Started || d.ingress != nil && !d.ingress.started
	if ds.Loop.Survives(fmt.Errorf("begin to read new ingress partitions: %w", err), atStart) {
		ds.Stops.Stop(discoveryOf(d.ingress), err, time.Now())
	}
}

// Hindrances tells of a discovery on the application's cluster that has waited for long. Other clusters have Dedicated.stalled.
func (ds *Discoveries) Hindrances(worker string, now time.Time) []control.Hindrance {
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
func discoveryOf(s *Dedicated) health.Discovery {
	if s == nil {
		return ""
	}
	return health.Discovery(s.Ingress.ID.String())
}

// TakeCut marks and returns the discoveries whose rows are in the transaction that is being cut.
func (ds *Discoveries) TakeCut() (cut []*Discovery) {
	for _, d := range ds.underWay {
		if d.placed && !d.cut {
			d.cut = true
			cut = append(cut, d)
		}
	}
	return cut
}

// Committed begins to read sources whose start is committed.
func (ds *Discoveries) Committed(d *Discovery) {
	if ds.underWay[d.ingress] != d || d.Cancelled() {
		return
	}
	delete(ds.underWay, d.ingress)
	for _, a := range d.added {
		if ds.Loop.Runs(a.task) {
			ds.Loop.Read(a.task, a.source)
		}
	}
	ds.Extend()
}
