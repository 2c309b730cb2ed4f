// Package housekeeping runs the loop's periodic jobs: it sends ticks, spills messages to disk,
// deletes expired state, trims topics and tries stopped work again.
//
// The jobs run on the loop, so each does a bounded piece of work at a time, and goes on in a later
// step. What has to wait for a broker or for the disk runs beside the loop. Only the loop's goroutine
// may use the types of this package.
package housekeeping

import (
	"context"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/dispatch"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/health"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/lifecycle"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/partitions"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/reading"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/schedule"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/sources"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/txn"
	"github.com/statefun-kafka/statefun-kafka/module"
)

const (
	// Every is how often the loop checks the limits that depend on time.
	Every = 100 * time.Millisecond
	// sweepEvery is how often the loop deletes expired state.
	sweepEvery = time.Second
	// sweepsAtOnce bounds a sweep, because it blocks the loop: 16 times 256 rows take a few milliseconds.
	sweepsAtOnce = 16
	// addressesLooked is how many addresses of all partitions one round checks for the oldest message. That takes about a millisecond.
	addressesLooked = 5000
	// forgetLettersEvery is how often the worker removes the marks of dead letters that retention has deleted.
	forgetLettersEvery = 10 * time.Minute
	// touchShare is how often an idle partition is committed within the retention of tombstones, so that its state on disk does not count as old.
	touchShare = 8
)

// Readers is what the jobs need of reading.Readers, whose methods say more.
type Readers interface {
	// ReleaseAhead and Release let paused sources go on.
	ReleaseAhead(now time.Time)
	Release(now time.Time)
	// Spill copies waiting messages to disk.
	Spill(reading.SpillOptions)
	// MayFind reports whether reading on may find further addresses of a function.
	MayFind(protocol.TypeName) bool
	// Busy reports whether sources are paused or messages are to be spilled.
	Busy() bool
}

// Config is what the jobs work with. All fields must be set.
type Config struct {
	State              *lifecycle.State
	Partitions         *partitions.View
	Readers            Readers
	Dispatcher         *dispatch.Dispatcher
	Next               *txn.Next
	Schedules          *schedule.Scheduler
	TombstoneRetention time.Duration // of the changelog
	Log                *slog.Logger

	// A reload replaces the module and its sources, so the jobs ask for them each time.
	Module  func() *module.Module
	Sources func() *sources.Sources

	DeleteBelow   func(context.Context, kadm.Offsets) error // deletes records from topics
	Deleting      health.PeriodicJob                        // is told the result of DeleteBelow
	ForgetLetters func(context.Context) error               // removes the marks of deleted dead letters
	ForgetSource  func(*partitions.Partition, *task.Source)
	Observe       func() // updates readiness and gauges at the end of a round

	// The loop runs these two by calls of their own.
	Maps    *MapSweeper
	Stopped *Retrier
}

// Jobs runs the periodic jobs.
type Jobs struct {
	Config
	// Last has the times at which jobs last ran. A test moves one to make its job due, or to hold it off.
	Last struct{ Round, Sweep, Trim, ForgetLetters time.Time }

	leaving   bool      // tasks may still have sources that a reload has removed
	unblocked time.Time // when the messages of removed sources were last spilled to disk
}

// New returns Jobs that are all due, except for the one that forgets dead letters.
func New(c Config) *Jobs {
	h := &Jobs{Config: c}
	h.Last.ForgetLetters = time.Now()
	return h
}

// Run does the work that is due. committing says that a transaction is being committed, so that the
// positions of the tasks are ahead of what is certain.
func (h *Jobs) Run(now time.Time, committing bool) error {
	if now.Sub(h.Last.Trim) >= trimEvery {
		h.Trim(now, committing)
	}
	if now.Sub(h.Last.ForgetLetters) >= forgetLettersEvery {
		h.Last.ForgetLetters = now
		h.forgetLetters()
	}
	if h.leaving && !committing {
		h.leaving = h.leaveSources()
	}
	h.Readers.ReleaseAhead(now)
	if now.Sub(h.Last.Round) < Every {
		return nil
	}
	h.Last.Round = now
	slow := now.Sub(h.Last.Sweep) >= sweepEvery
	if slow {
		h.Last.Sweep = now
	}
	if err := h.Schedules.Run(h.Module(), now); err != nil {
		return err
	}
	count, bytes := h.Next.Capacity()
	h.Readers.Spill(reading.SpillOptions{Now: now, Every: Every, Aged: slow, Effects: count, Bytes: bytes})
	h.lookForOldest()
	for p := range h.Partitions.Running() {
		if now.Sub(p.CutAt()) > max(h.TombstoneRetention/touchShare, time.Second) {
			p.Task().Rows.Touch()
		}
		if slow {
			p.Task().CatchUp()
			if err := sweep(p, now); err != nil {
				return err
			}
		}
	}
	h.Dispatcher.CloseRetired()
	h.Dispatcher.HoldOutages(now, h.Readers.MayFind)
	h.Readers.Release(now)
	h.Observe()
	return nil
}

// forgetLetters removes, in the background, the marks of dead letters that retention has deleted.
func (h *Jobs) forgetLetters() {
	ctx := h.State.Context()
	h.State.Spawn(func() {
		ctx, cancel := context.WithTimeout(ctx, forgetLettersEvery/2)
		defer cancel()
		if err := h.ForgetLetters(ctx); err != nil && ctx.Err() == nil {
			h.Log.Debug("could not remove what was noted of deleted dead letters, trying again", "error", err)
		}
	})
}

// lookForOldest continues the search for the oldest messages. The partitions share addressesLooked, because the loop waits for all of them.
func (h *Jobs) lookForOldest() {
	for p := range h.Partitions.Running() {
		p.Task().Queues.LookForOldest(max(addressesLooked/h.Partitions.Len(), 1))
	}
}

// WakeAt returns when the loop must wake for housekeeping. That is soon while sources are paused, messages are to be spilled or a tick is due.
func (h *Jobs) WakeAt(now time.Time) time.Time {
	soonest := h.Last.Round.Add(Every)
	tick, due := h.Schedules.DueBy(now.Add(lifecycle.Idle))
	switch {
	case h.Readers.Busy(), due && !tick.After(soonest):
		return soonest
	case due:
		return tick
	}
	return now.Add(lifecycle.Idle)
}

// sweep deletes expired state of a partition, up to a bound.
func sweep(p *partitions.Partition, now time.Time) error {
	for range sweepsAtOnce {
		if end, err := p.Task().States.Sweep(now); end || err != nil {
			return err
		}
	}
	return nil
}
