package worker

import (
	"context"
	"fmt"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/worker/calls"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/commit"
	"github.com/statefun-kafka/statefun-kafka/router"
)

const (
	// timersAtOnce bounds the delayed messages that one partition fires before the loop looks at the rest again.
	timersAtOnce = 256
	// resumedAtOnce does the same for parked addresses, of all partitions together: it takes about a millisecond.
	resumedAtOnce = 2000
	// idle is how long the loop sleeps when nothing wakes it.
	idle = time.Second
)

// runLoop is the loop. It returns nil after a clean stop and an error when the worker cannot go on.
func (w *runningWorker) runLoop(ctx context.Context) error {
	wake := time.NewTimer(0)
	defer wake.Stop()
	stop := ctx.Done()
	var deadline <-chan time.Time
	in := calls.Inbox{Full: w.effects.full, FullForDue: w.effects.fullForDue, FullOfBulk: w.effects.bulk.full, FullOfChains: w.effects.fullOfChains}
	for w.end.failure == nil {
		batches := w.readers.Batches()
		if w.effects.full() { // what is collected fills a transaction; records that cross wait until it is cut
			batches = nil
		}
		select {
		case a := <-w.calls.Answers():
			w.now = time.Now()
			in.Add(a)
		case b := <-batches:
			w.now = time.Now()
			w.arrive(b)
		case f := <-w.background.posts:
			w.now = time.Now()
			f()
		case <-wake.C:
			w.now = time.Now()
		case <-stop:
			stop = nil
			deadline = time.After(lastCommitTimeout)
			w.now = time.Now()
			w.beginStop()
		case <-w.store.Failed():
			return fmt.Errorf("%w %s: %w", commit.ErrStore, w.StateDir, w.store.Err())
		case <-deadline:
			w.log.Warn("the last commit takes too long and is left to the next start")
			return nil
		}
		w.waits.Look(w.now)
		in.Gather(w.calls.Answers())
		w.applyAnswers(&in)
		again := w.step()
		if w.end.stopping() && !w.end.draining && w.committing == nil && !w.effects.any() {
			return w.end.failure
		}
		if in.Ready() { // the step may have cut, which makes room
			again = w.now
		}
		wake.Reset(max(again.Sub(w.now), 0))
	}
	return w.end.failure
}

// step does what follows from any event: delayed messages, parked addresses, calls, a cut. It returns when to look
// again if nothing happens.
func (w *runningWorker) step() (again time.Time) {
	again = w.now.Add(idle)
	w.watchCommits()
	w.outbox.TakeSettled(w.effects.full)
	w.holdSenders()
	again = earlier(again, w.wakeTasks())
	if at := w.owned.retake(w.now); !at.IsZero() {
		again = earlier(again, at)
	}
	if !w.end.stopping() {
		if err := w.housekeeping.keep(w.now, w.committing); err != nil {
			w.end.fail(err)
		}
		again = earlier(again, w.housekeeping.next(w.now))
		w.lookAfterRecording()
		w.noticeSpare()
	}
	w.control.Proceed()
	if w.web.Proceed() {
		again = w.now
	}
	w.dispatch()
	if at := w.dispatcher.NextProbe(w.now); !at.IsZero() && !w.end.stopping() { // nobody is called then
		again = earlier(again, at)
	}
	cuts := w.effects.cuts
	if at := w.maybeCut(); !at.IsZero() {
		again = earlier(again, at)
	}
	if w.effects.cuts != cuts { // there is room again: what is due takes it BEFORE the answers that wait fill it up
		again = earlier(again, w.wakeTasks())
		w.dispatch()
	}
	return again
}

// wakeTasks fires delayed messages whose time has come, and returns when the next ones are due.
func (w *runningWorker) wakeTasks() (again time.Time) {
	again = w.now.Add(idle)
	now, full := w.now.UnixMilli(), w.effects.fullForDue() // which goes over all partitions, so it is asked again only after some were fired
	for _, p := range w.partitions {
		if p.stage != running || w.end.stopping() || w.end.failure != nil {
			continue
		}
		if next := p.task.NextMillis(); next > 0 && next <= now {
			if err := w.wakeTask(p, full); err != nil {
				w.end.fail(err)
				return again
			}
			full = w.effects.fullForDue()
		}
		if next := p.task.NextMillis(); next > 0 && !full { // else what is due waits for the commit, which wakes the loop
			again = earlier(again, time.UnixMilli(next))
		}
	}
	return again
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// wakeTask makes the addresses of a partition ready that are to be tried again, and sends its delayed messages whose time has
// come, up to a bound and if there is room for them.
func (w *runningWorker) wakeTask(p *partition, full bool) error {
	now := w.now.UnixMilli()
	p.task.Resume(now, max(resumedAtOnce/len(w.partitions), 1))
	if full {
		return nil
	}
	due, err := p.task.TakeDelayed(now, timersAtOnce)
	for _, e := range due {
		if w.messages.Send(p.id, e, w.now) {
			continue // its owner knows nothing of the delay
		}
		if to := w.partitions[router.Partition(e.Target.ID, w.plan.Partitions)]; to.task != nil {
			if m := to.task.Hasten(e.Target); m != nil {
				w.dispatcher.Hurry(m)
			}
		}
	}
	return err
}

// beginStop lets go of all that waits: readers and calls. What is applied goes into one more commit.
func (w *runningWorker) beginStop() {
	w.log.Info("stopping: what is applied is committed, calls in flight are left to the next owner", "in_flight", w.dispatcher.Flight())
	w.end.since = w.now
	w.unready("stopping")
	w.effects.barriers = nil
	w.takeovers.cancel()
	w.stopOutbox()
	w.messages.Stop()
	w.refetch()
	w.epoch.cancel()
}

// report says what readiness waits for.
func (w *runningWorker) report() {
	w.web.Moved() // if partitions came or went
	w.services.has(len(w.partitions), w.plan.Partitions)
	if w.end.stopping() {
		return
	}
	waiting := 0
	for _, p := range w.partitions {
		if p.stage != running {
			waiting++
		}
	}
	w.metrics.partitions.WithLabelValues("running").Set(float64(len(w.partitions) - waiting))
	w.metrics.partitions.WithLabelValues("restoring").Set(float64(waiting))
	hindrance, _ := w.hindered()
	stalled, _ := w.stall.Why()
	switch {
	case stalled != "", w.owned.away != nil:
		w.unready(hindrance)
	case w.owned.captured == "":
		w.unready("not a member of the group yet")
	case !w.owned.placed && w.standbys.warming():
		w.unready("it copies the state of its first partitions")
	case !w.owned.placed:
		w.unready("the group has not given it partitions yet")
	case waiting > 0:
		w.unready(fmt.Sprintf("%d of %d partitions are being restored", waiting, len(w.partitions)))
	case len(w.partitions) < len(w.owned.assigned):
		w.unready("partitions are assigned and not taken over yet")
	case hindrance != "":
		w.unready(hindrance)
	default:
		w.notReady.Store(nil)
	}
}
