package horizon

import (
	"math"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/task/timers"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/horizon/positions"
)

// A proof by offsets follows only records, and counts a held message as processed. But a timer must also
// wait for what earlier timers, held messages and web requests lead to. So in the order of arrival, each
// owner tells the time of the earliest such thing that the functions in between have not finished, once
// that has waited for long. The horizons behind those functions then stay within a stride of that time.
// It rises only with a proof of its own, whose rounds follow the messages to other workers.
//
// The earliest timer lies within the stride, so nothing waits for itself, not even in a cycle. There,
// the timers that have waited catch up stride by stride, with a round trip for each.

const (
	// asUnfinished follows the measure of a processed, in the name of the entry with that time.
	asUnfinished measure = " unfinished since"
	// allFinished is the time while nothing has waited for long.
	allFinished = math.MaxInt64
)

// unfinished finds that time for the functions of a processed, on this worker.
type unfinished struct {
	told int64 // since, or allFinished

	since   int64 // all that is earlier is finished, with what it has led to within this worker
	next    int64 // the value of since when the wait that is under way ends
	due     int64 // of the first timer or held message that has not fired
	dueAt   time.Time
	wasIdle bool
}

func (p *processed) hasMessages(tasks []*task.Task) bool {
	return slices.ContainsFunc(tasks, func(t *task.Task) bool { return t.Queues.HasMessages(p.follows) })
}

// watch lowers the time at once, and asks for the wait that can raise it.
func (pr *progress) watch(p *processed) error {
	now := pr.now.UnixMilli()
	if pr.now.Sub(p.dueAt) >= lookEvery {
		p.dueAt, p.due = pr.now, allFinished
		for _, t := range pr.tasks {
			due, err := t.Timers.EarliestDue(p.follows, func(lane int, notified bool) bool { return p.lanes[lane] || notified && pr.lanes[lane].through == p })
			if err != nil {
				return err
			}
			p.due = min(p.due, due)
		}
	}
	isIdle := p.awaited == nil && !p.hasMessages(pr.tasks) && !pr.Sender.InTransit()
	if isIdle || p.wasIdle && p.told == allFinished { // The loop may have slept since it was idle.
		p.since = now
	}
	p.wasIdle, p.unsettled = isIdle, p.unsettled || !isIdle && p.awaited == nil
	p.since, p.next = min(p.since, p.due), min(p.next, p.due)
	told := int64(allFinished)
	if p.since < now-task.LongWait {
		told = p.since
	}
	if told != p.told {
		p.told = told
		for _, t := range pr.tasks {
			pr.telling.note(t, pr.now)
		}
	}
	return nil
}

// onward keeps a horizon behind what the owners tell.
type onward struct {
	series
	limit   int64 // the least time that they tell, as far as it is proven; or allFinished
	movedAt time.Time

	from, stride int64 // of the present stride, in milliseconds
	began        time.Time
	took         [3]time.Duration // the last strides
}

func newOnward(of terms) *onward {
	w := &onward{limit: allFinished, stride: timers.BarrierFrom}
	w.terms = terms{through: of.through, measure: of.measure, rounds: of.rounds, ownProcessed: of.ownProcessed}
	return w
}

// moveTo also sets the length of a stride. If round trips keep taking long, timers that close together
// have no order without trouble either, and short strides would never catch up. A failure makes only
// one stride slow, and so lengthens none.
func (w *onward) moveTo(limit int64, now time.Time) {
	switch {
	case limit == w.limit:
		return
	case limit == allFinished || w.limit == allFinished:
		w.from, w.stride, w.began, w.took = limit, timers.BarrierFrom, now, [3]time.Duration{}
	case limit-w.from >= w.stride:
		w.took = [3]time.Duration{now.Sub(w.began), w.took[0], w.took[1]}
		w.from, w.began = limit, now
		w.stride = max(2*min(slices.Min(w.took[:]).Milliseconds(), w.stride), timers.BarrierFrom)
	}
	w.limit, w.movedAt = limit, now
}

// lowerTo takes in a time that an owner tells, of which the proofs under way may not know.
func (w *onward) lowerTo(millis int64, now time.Time) {
	for _, p := range w.proofs {
		p.millis = min(p.millis, millis)
	}
	w.moveTo(min(w.limit, millis), now)
}

// lookedOnward follows each look of a lane that waits for other functions. Without trouble it proves nothing.
func (o *arrivalOrder) lookedOnward(w *onward, began *moment, ofGroup bool, a *Answer, mailboxes []goal) {
	least := w.through.told
	for _, to := range mailboxes {
		least = min(least, positions.ParseTime(a.Read[to.TopicPartition].Entry(to.TopicPartition, w.measure+asUnfinished), allFinished))
	}
	w.lowerTo(least, o.now)
	if !ofGroup { // The group's offsets are not asked for any more.
		w.proofs = slices.DeleteFunc(w.proofs, func(p *proof) bool { return len(p.committed) > 0 })
	}
	if w.limit == allFinished {
		w.proofs = nil
		return
	}
	p := o.prover.newProof(&w.terms, new(*began), ofGroup, nil)
	p.millis = least
	o.prover.looked(&w.series, p, a, mailboxes)
}

// onwardUpTo returns the time beyond which the horizon of a lane must not move.
func (o *arrivalOrder) onwardUpTo(l *horizon) int64 {
	w := l.onward
	if w == nil {
		return math.MaxInt64
	}
	w.lowerTo(w.through.told, o.now)
	o.prover.complete(&w.series)
	if w.limit == allFinished || o.bound > 0 && o.now.Sub(w.movedAt) > o.bound {
		return math.MaxInt64
	}
	return w.limit + w.stride
}

// followOnward is called when all lanes are made.
func (o *arrivalOrder) followOnward() {
	for _, p := range o.progress.processed {
		p.lanes = make([]bool, len(o.lanes))
		for fn, number := range o.laneOf {
			p.lanes[number] = p.lanes[number] || p.follows(fn)
		}
	}
	for _, l := range o.horizons {
		if l.through != nil {
			w := newOnward(l.terms)
			w.number, w.afterProof = l.number, func(m *moment) { w.moveTo(m.millis, o.now) }
			l.onward = w
		}
	}
}

// isHeldOnward reports whether the horizon would be further by its offsets.
func (l *horizon) isHeldOnward(now time.Time) bool {
	return l.proven != nil && l.upTo < min(l.proven.millis, now.UnixMilli())
}
