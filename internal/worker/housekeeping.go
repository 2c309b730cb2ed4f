package worker

import (
	"context"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/dispatch"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/reading"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/sources"
)

const (
	// housekeepEvery is how often the worker looks at what only time changes.
	housekeepEvery = 100 * time.Millisecond
	// sweepEvery is how often expired state is looked for.
	sweepEvery = time.Second
	// sweepsAtOnce bounds a sweep, which the loop waits for: 16 times 256 rows take a few milliseconds.
	sweepsAtOnce = 16
	// addressesLooked is how many addresses of all partitions are looked at each time to find the oldest message: about a millisecond.
	addressesLooked = 5000
	// quietAfter is when an endpoint without calls counts as one that nobody sends to, and not as starved.
	quietAfter = 5 * time.Second
	// longestWait is how long a message may wait in its topic before it is copied into the changelog: topics delete old records.
	longestWait = time.Minute
	// forgetLettersEvery is how often marks of dead letters are looked for that retention has deleted.
	forgetLettersEvery = 10 * time.Minute
	// touchShare: a quiet partition is committed once in this part of the time that tombstones are kept, so that its
	// state on disk does not grow too old to be used.
	touchShare = 8
)

// housekeeping keeps limits: windows, read budget, age of messages, expired state, records of the mailbox. Only the loop touches it.
type housekeeping struct {
	partitions partitions
	readers    *reading.Readers
	dispatcher *dispatch.Dispatcher
	nextTxn    *nextTransaction
	touchAfter time.Duration // after which a quiet partition is committed once
	measure    func()        // sets gauges
	registries func()        // looks at what waits for schemas
	trimmer    trimmer
	letters    func()      // forgets what became of deleted dead letters
	leaving    bool        // tasks have sources that the module has no longer
	leave      func() bool // lets go of them, and reports whether there are some left

	ranAt, sweptAt, forgotAt time.Time
}

func (w *runningWorker) newHousekeeping() housekeeping {
	return housekeeping{
		partitions: w.partitions, readers: w.readers, dispatcher: w.dispatcher, nextTxn: &w.next,
		touchAfter: w.plan.TombstoneRetention / touchShare, measure: w.measure,
		registries: w.watchRegistries, letters: w.forgetLetters, leave: w.leaveSources, forgotAt: time.Now(),
		trimmer: trimmer{
			cluster: w.group.Cluster, background: w.background, epoch: &w.epoch, partitions: w.partitions, sources: w.sources,
			deleting: periodicJob{log: w.log, warning: "could not delete processed records, trying again", owned: &w.owned},
		},
	}
}

// run does what is due. Transaction is the one that is on its way.
func (h *housekeeping) run(now time.Time, transaction *cutTransaction) error {
	if h.trimmer.due(now) {
		h.trimmer.trim(now, transaction)
	}
	if now.Sub(h.forgotAt) >= forgetLettersEvery {
		h.forgotAt = now
		h.letters()
	}
	if h.leaving && transaction == nil {
		h.leaving = h.leave()
	}
	if now.Sub(h.ranAt) < housekeepEvery {
		return nil
	}
	h.ranAt = now
	slow := now.Sub(h.sweptAt) >= sweepEvery
	if slow {
		h.sweptAt = now
	}
	count, bytes := h.nextTxn.capacity()
	h.readers.Spill(reading.SpillOptions{Now: now, Every: housekeepEvery, Aged: slow, Effects: count, Bytes: bytes})
	h.lookForOldest()
	for p := range h.partitions.running() {
		if now.Sub(p.cutAt) > h.touchAfter {
			p.task.Touch()
		}
		if slow {
			p.task.CatchUp()
			if err := sweep(p, now); err != nil {
				return err
			}
		}
	}
	h.dispatcher.CloseRetired()
	h.dispatcher.HoldOutages(now, h.readers.MayFind)
	h.readers.Release(now)
	h.registries()
	h.measure()
	return nil
}

// forgetLetters removes marks of dead letters that retention has deleted, beside the loop.
func (w *runningWorker) forgetLetters() {
	ctx := w.background.ctx
	w.background.run(func() {
		ctx, cancel := context.WithTimeout(ctx, forgetLettersEvery/2)
		defer cancel()
		if err := w.control.ForgetLetters(ctx); err != nil && ctx.Err() == nil {
			w.log.Debug("could not remove what was noted of deleted dead letters, trying again", "error", err)
		}
	})
}

// lookForOldest gives each partition its part of the addresses that are looked at: the loop waits for all of them together.
func (h *housekeeping) lookForOldest() {
	for p := range h.partitions.running() {
		p.task.LookForOldest(max(addressesLooked/len(h.partitions), 1))
	}
}

// wakeAt is when the loop has to wake up to keep house: soon while sources wait to be read on, or messages to be copied.
func (h *housekeeping) wakeAt(now time.Time) time.Time {
	if h.readers.Busy() {
		return h.ranAt.Add(housekeepEvery)
	}
	return now.Add(idle)
}

// sweep deletes expired state of a partition, up to a bound.
func sweep(p *partition, now time.Time) error {
	for range sweepsAtOnce {
		if end, err := p.task.Sweep(now); end || err != nil {
			return err
		}
	}
	return nil
}

// patience is how long messages of a topic may wait there.
func (w *runningWorker) patience(topic string) time.Duration {
	if f := w.sources.SeparateOf(topic); f != nil {
		t, _ := f.Topic(topic)
		return min(longestWait, t.Retention/4)
	}
	for _, t := range w.sources.Topics {
		if t.Name == topic {
			return min(longestWait, sources.Retention(t)/4)
		}
	}
	return longestWait
}

// trimEvery is how often topics that keep everything are relieved of what is done.
const trimEvery = time.Minute

// trimmer deletes what is done from the topics that keep everything else for ever: the mailbox, and what the program fills.
// Only the loop touches it.
type trimmer struct {
	cluster    *cluster.Client
	background *background
	epoch      *epoch
	partitions partitions
	sources    *sources.Sources
	deleting   periodicJob

	last time.Time
}

func (t *trimmer) due(now time.Time) bool { return now.Sub(t.last) >= trimEvery }

// trim deletes what can be deleted now. While a transaction runs it stays due: under load there is only a moment now and then.
func (t *trimmer) trim(now time.Time, transaction *cutTransaction) {
	if transaction != nil {
		return
	}
	t.last = now
	below := t.deletable(transaction)
	if len(below) == 0 {
		return
	}
	ctx := t.epoch.ctx
	t.background.run(func() {
		if err := t.cluster.Trim(ctx, below); ctx.Err() == nil {
			t.background.post(func() { t.deleting.ended(err) })
		}
	})
}

// deletable are the positions below which nothing is read again, for those topics. While a transaction runs there are
// none: it takes positions along that are not committed, and after an abort or a crash the records below them are needed.
func (t *trimmer) deletable(transaction *cutTransaction) kadm.Offsets {
	below := kadm.Offsets{}
	if transaction != nil {
		return below
	}
	for p := range t.partitions.running() {
		for _, s := range p.task.Sources() {
			if (s == p.mailbox || t.sources.FilledByProgram(s.Topic)) && s.Written() > 0 {
				below.Add(kadm.Offset{Topic: s.Topic, Partition: s.Partition, At: s.Written()})
			}
		}
	}
	return below
}

// periodicJob logs the failures of work that a worker repeats by itself. It leaves an outage of the brokers to readiness, and to the one log line of
// ownership. Only the loop touches it.
type periodicJob struct {
	log     *slog.Logger
	warning string
	owned   *ownership

	failed bool // the last time, while the group could be reached
}

// ended takes in how the work went. One failure is not logged: it may be the first sign of an outage, of which the group's
// client learns some seconds later.
func (c *periodicJob) ended(err error) {
	again := c.failed
	c.failed = err != nil && c.owned.groupErr == nil
	if again && c.failed {
		c.log.Warn(c.warning, "error", err)
	}
}
