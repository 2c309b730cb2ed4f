package worker

import (
	"time"

	"github.com/statefun-kafka/statefun-kafka/router"
)

// This file fires the delayed messages that are due.

const (
	// timersAtOnce bounds the delayed messages that one partition fires in one step, so that the loop's other work does not starve.
	timersAtOnce = 256
	// resumedAtOnce bounds the failing addresses that one step resumes, in all partitions together. So many take about a millisecond.
	resumedAtOnce = 2000
)

// wakeTasks fires delayed messages whose time has come, and returns when the next ones are due.
func (w *runningWorker) wakeTasks() (again time.Time) {
	again = w.now.Add(idle)
	now, full := w.now.UnixMilli(), w.next.fullForDue() // fullForDue visits every task, so it is called again only after firing
	for _, p := range w.partitions {
		if p.stage != running || w.shutdown.stopping() || w.shutdown.failure != nil {
			continue
		}
		if next := p.task.NextMillis(); next > 0 && next <= now {
			if err := w.wakeTask(p, full); err != nil {
				w.shutdown.fail(err)
				return again
			}
			full = w.next.fullForDue()
		}
		if next := p.task.NextMillis(); next > 0 && !full { // if full, due messages wait for the commit, which wakes the loop
			again = earlier(again, time.UnixMilli(next))
		}
	}
	return again
}

// wakeTask resumes the addresses of a partition whose retry is due. Unless the transaction is full, it also sends up to timersAtOnce delayed messages that are
// due.
func (w *runningWorker) wakeTask(p *partition, full bool) error {
	now := w.now.UnixMilli()
	p.task.Resume(now, max(resumedAtOnce/len(w.partitions), 1))
	if full {
		return nil
	}
	due, err := p.task.TakeDelayed(now, timersAtOnce)
	for _, e := range due {
		if w.messages.Send(p.id, e, w.now) {
			continue // the message went through the mailbox topic, so its receiver cannot tell that it was delayed
		}
		if to := w.partitions[router.Partition(e.Target.ID, w.plan.Partitions)]; to.task != nil {
			if m := to.task.Hasten(e.Target); m != nil {
				w.dispatcher.Hurry(m)
			}
		}
	}
	return err
}
