// Package takeover prepares partitions to run on this worker.
//
// A Takeover fences who had them before, restores their state from the changelog, and finds where their sources are read on. A
// Standby restores the state of partitions that other workers own, so that taking them over is quick.
package takeover

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff/retried"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/sources"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// ErrRescaled means that the worker has the topics of an earlier generation. Only a new start finds the present ones.
var ErrRescaled = errors.New("the application was rescaled since this worker started")

// lostAfter is how long a take-over asks for a changelog or mailbox that seems deleted. Brokers may be that late to learn of a new topic.
const lostAfter = 3 * time.Second

// Env is what a worker gives to its take-overs. Its functions may be called by any goroutine.
type Env struct {
	Log     *slog.Logger
	Retries retried.Reporter
	Module  *module.Module
	Plan    *topics.Plan
	Store   *state.Store
	Sources *sources.Sources
	Topics  Topics // nil: no topic is ever gone
	// Cluster, Group and Settings are those of the application's cluster.
	Cluster  *cluster.Client
	Group    *cluster.Group
	Settings kafka.Settings
	Finisher *transaction.Finisher
	// ChangelogID is the id of the changelog topic, or what stands for it where the cluster tells none.
	ChangelogID [16]byte
	// StateFolder is where Store is, for errors.
	StateFolder        string
	AcceptOffsetReset  bool
	TransactionTimeout time.Duration

	// Fence aborts what dead workers have left open in partitions of the changelog.
	Fence func(ctx context.Context, changelog string, partitions []int32) error
	// Unfinished are the transactions of all workers of the application that are still on their way.
	Unfinished func(ctx context.Context) ([]cluster.Transaction, error)
	// Commit puts the rows of a barrier into the worker's next transaction, and returns at once.
	Commit func(*Barrier)
	// Spawn runs f on a goroutine that the worker waits for before it ends.
	Spawn func(f func())

	Restored    prometheus.Counter     // rows
	Left        *prometheus.GaugeVec   // rows that a partition under restore lacks, by partition
	Truncations *prometheus.CounterVec // by topic

	laidOut    *atomic.Bool // see checkLayout; of all copies
	unverified *sync.Map    // see recallOffsets; of all copies
}

func (e *Env) mailbox() string   { return e.Plan.MailboxName() }
func (e *Env) changelog() string { return e.Plan.ChangelogName() }

// Takeover brings the partitions of one assignment from assigned to running, on a goroutine of its own:
//
//	fence       whoever has a transaction open on them and is no live member
//	fetch       the group's offsets, once they are stable
//	barrier     a row in the worker's next transaction; with it the offsets, marked as a guess
//	restore     the changelog into the store until the barrier's acknowledged offset
//	rename      positions of topics that have another first ingress than before; committed with a barrier of its own
//	start       of sources without a progress row: resolved, and committed with a second barrier before reading,
//	            or a crash could find another start
//
// Nothing else of this owner is written to the partitions' changelog before that, and only the restore moves their
// position in the store: rows between the two would be skipped.
type Takeover struct {
	startFinder
	cancel context.CancelFunc
	Began  time.Time
	Ended  chan struct{} // closed by the worker when nothing of it touches the store any more

	progress atomic.Pointer[Progress]
}

// Progress is how far a restore from the changelog is.
type Progress struct {
	Rows      int           // read so far, of all its partitions
	Remaining time.Duration // until all of them are restored; 0: not known yet
}

// Progress returns nil until a restore has lasted for half a second. Any goroutine may call it.
func (t *Takeover) Progress() *Progress { return t.progress.Load() }

// New is a take-over of partitions that Run does, until ctx is done.
func (e *Env) New(ctx context.Context, partitions []int32) *Takeover {
	ctx, cancel := context.WithCancel(ctx)
	if e.laidOut == nil {
		e.laidOut, e.unverified = new(atomic.Bool), new(sync.Map)
	}
	return &Takeover{
		startFinder: startFinder{Env: e, ctx: ctx, partitions: partitions, logStarts: map[int32]logStart{}},
		cancel:      cancel, Began: time.Now(), Ended: make(chan struct{}),
	}
}

// Partitions are those that are taken over.
func (t *Takeover) Partitions() []int32 { return t.partitions }

// Cancel lets go of the partitions.
func (t *Takeover) Cancel() { t.cancel() }

// Cancelled reports whether the partitions are no longer wanted.
func (t *Takeover) Cancelled() bool { return t.ctx.Err() != nil }

// SourcesOf are the sources of a partition that is restored: each has a progress row.
func (t *Takeover) SourcesOf(id int32) []sources.Source { return t.sources[id] }

// Run returns when the partitions can run, or with an error when they cannot.
func (t *Takeover) Run() error {
	if err := t.together(t.fetch, t.fenceImport, t.checkLayout); err != nil {
		return err
	}
	t.recallOffsets()
	if err := t.checkImported(); err != nil { // before a barrier row, too
		return err
	}
	if err := t.checkReplaced(); err != nil {
		return err
	}
	if err := t.checkChangelog(); err != nil { // BEFORE a barrier row makes the log longer, and as shortly before it as possible
		return err
	}
	if err := t.together(t.commit, t.askBounds); err != nil {
		return err
	}
	for _, step := range []func() error{t.rename, t.find} {
		if err := step(); err != nil {
			return err
		}
		if len(t.findings) == 0 {
			continue
		}
		if err := t.commit(); err != nil {
			return err
		}
	}
	for _, id := range t.partitions {
		t.unverified.Delete(id)
	}
	return nil
}

// recallOffsets keeps the group's offsets of the mailbox until a take-over has accepted them. A barrier marks them as a guess, which is not verified. So the
// attempt after a refusal would otherwise run a partition whose lost state only that offset shows.
func (t *Takeover) recallOffsets() {
	for _, id := range t.partitions {
		mailbox := module.TopicPartition{Topic: t.mailbox(), Partition: id}
		now := t.offsets[mailbox]
		kept, _ := t.unverified.Load(id)
		before, known := kept.(cluster.Offset)
		if m, ours, err := transaction.ParseMetadata(now.Metadata); err == nil && ours && m.Guess && known && before.At == now.At {
			t.offsets[mailbox] = before
		} else {
			t.unverified.Store(id, now)
		}
	}
}

// commit commits what was found, if there is anything, and a barrier row behind it, and brings the store up to there.
func (t *Takeover) commit() error {
	b, err := t.commitBarrier()
	if err != nil {
		return err
	}
	t.findings = nil
	return t.restore(b)
}

// together runs steps beside each other: each waits for brokers most of the time.
func (e *Env) together(steps ...func() error) error {
	faults := make([]error, len(steps))
	var all sync.WaitGroup
	all.Add(len(steps))
	for i, step := range steps {
		e.Spawn(func() {
			defer all.Done()
			faults[i] = step()
		})
	}
	all.Wait()
	return errors.Join(faults...)
}

// fetch settles the sources, so that what is verified, started and read is the same set, and reads the group's offsets once
// no transaction holds them. It asks again whom to fence for as long as it waits, since a live member may die meanwhile.
func (t *Takeover) fetch() error {
	err := t.retry("the application's topics", func() (bool, error) {
		err := t.together(
			func() error { return t.Sources.Look(t.ctx) },
			func() error { return t.checkTopics(t.Sources.Names()) },
		)
		if errors.Is(err, topics.ErrLost) && time.Since(t.Began) > lostAfter {
			return false, final(err)
		}
		return err == nil, err
	})
	if err != nil {
		return err
	}
	t.topics, t.sources = t.presentTopics(t.Sources.Names()), map[int32][]sources.Source{}
	for _, id := range t.partitions {
		t.sources[id] = t.presentSources(t.Sources.Of(id))
	}
	return t.retry("stable offsets", func() (bool, error) {
		if err := t.Fence(t.ctx, t.changelog(), t.partitions); err != nil {
			return false, err
		}
		return t.fetchOffsets()
	})
}
