package horizon

import (
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
)

// This file lists what has waited for the messages of functions, and the addresses that may be the
// cause. The two may be on different workers, so status and the alerts join the lists.

// Holdups returns the long waits of this worker, and its addresses that would cause such waits.
func (g *Gate) Holdups() (all control.Holdups) {
	add := func(q *task.Queue, since time.Time) {
		since = latest(since, g.resetAt)
		if g.isLong(since) {
			all.Holders = append(all.Holders, control.Holder{Function: q.Type.String(), ID: q.ID, AwaitedAs: g.nameOf(q.Type), Since: since})
		}
	}
	for _, l := range g.arrival.horizons {
		all.Waits = append(all.Waits, g.arrival.waitsOf(l)...)
	}
	for _, p := range g.progress.processed {
		for _, q := range p.messages.Holders() {
			add(q, earlier(p.began, q.Arrived())) // A slow address lets each wait end, and holds the next one.
		}
	}
	for number, f := range g.timed.flows {
		all.Waits = append(all.Waits, g.timed.waitsOf(number)...)
		for i := 0; i < len(g.tasks) && f.Awaited; i++ {
			g.tasks[i].Ordering.ByTime.VisitHolders(number, add)
		}
	}
	return all
}

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// nameOf returns the name by which all workers know a function in a wait.
func (a *assignment) nameOf(fn protocol.TypeName) string {
	if _, named := a.laneOf[fn]; !named || fn.Name == "" {
		return control.OtherFunctions
	}
	return fn.String()
}

// expiredSince returns since when a state of some functions may have expired, or the zero time. A task
// knows only its first expiry, and which functions have states that expire.
func (a *assignment) expiredSince(of func(protocol.TypeName) bool) (since time.Time) {
	for _, t := range a.tasks {
		at, is := t.States.NextExpiry()
		if !is || at > a.now.UnixMilli() {
			continue
		}
		t.States.Expiring(func(fn protocol.TypeName) {
			if of(fn) && (since.IsZero() || at < since.UnixMilli()) {
				since = time.UnixMilli(at)
			}
		})
	}
	return since
}

func (o *arrivalOrder) timersHeldSince(l *horizon) (since time.Time) {
	if waited := l.waited(o.now); waited > 0 {
		return o.now.Add(-waited)
	}
	return since
}

// expiryHeldSince returns since when an expiry of some functions waits for their lane, or the zero time.
func (o *arrivalOrder) expiryHeldSince(l *horizon, of func(protocol.TypeName) bool) (none time.Time) {
	switch since := o.expiredSince(of); {
	case !l.expires || since.IsZero():
	case l.isHeldOnward(o.now):
		return latest(latest(since, o.resetAt), time.UnixMilli(l.upTo))
	case len(l.proofs) > 0:
		return latest(since, l.proofs[0].at)
	}
	return none
}

// awaitedFunctions names the functions whose messages a lane waits for.
func (o *arrivalOrder) awaitedFunctions(l *horizon) (names []string) {
	for _, fn := range o.Functions() {
		if l.through != nil && l.through.follows(fn) {
			names = append(names, o.nameOf(fn))
		}
	}
	return names
}

func (o *arrivalOrder) waitsOf(l *horizon) (list []control.Wait) {
	if l.through == nil || l.failure != nil || l.heldSince.IsZero() && !l.expires {
		return nil
	}
	awaits := o.awaitedFunctions(l)
	add := func(fn protocol.TypeName, of string, since time.Time) {
		if !o.isLong(since) {
			return
		}
		w := control.Wait{Function: o.nameOf(fn), Of: of, Since: since, Awaits: awaits}
		if o.progress.whole == nil {
			w.TimesOut = o.adviser.timesOutKey(fn)
		}
		list = append(list, w)
	}
	functions := slices.DeleteFunc(o.Functions(), func(fn protocol.TypeName) bool { return o.Lane(fn) != l.number })
	hasTimers := func(fn protocol.TypeName) bool { return o.ways.timers[fn] }
	anyKnown := slices.ContainsFunc(functions, hasTimers) // A worker that has just started has seen no timer being set.
	for _, fn := range functions {
		if hasTimers(fn) || !anyKnown {
			add(fn, control.WaitOfTimers, o.timersHeldSince(l))
		}
		add(fn, control.WaitOfExpiry, o.expiryHeldSince(l, func(other protocol.TypeName) bool { return o.nameOf(other) == o.nameOf(fn) }))
	}
	return list
}

// awaitedFunctions names the senders that hold a watermark, and those for which their records wait.
func (o *timeOrder) awaitedFunctions(w *watermark) (names []string) {
	for _, sender := range w.senders {
		names = append(names, o.nameOf(o.flows[sender].Function))
		for _, before := range o.flows[sender].Senders {
			names = append(names, o.nameOf(o.flows[before].Function))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// waitsOf returns what has waited in a lane for a sender. A slow sender lets the watermark move, so the
// length of the wait counts, and not the standstill of the watermark.
func (o *timeOrder) waitsOf(number int) (list []control.Wait) {
	f := o.flows[number]
	add := func(of string, w *watermark, since time.Time) {
		if since.IsZero() || w.proven == nil || w.proven.sender == nil {
			return
		}
		since = latest(latest(since, o.resetAt), time.UnixMilli(max(w.millis, 0)))
		if !o.isLong(since) {
			return
		}
		wait := control.Wait{Function: o.nameOf(f.Function), Of: of, Since: since, Awaits: o.awaitedFunctions(w)}
		if of != control.WaitOfRecords {
			wait.TimesOut = o.adviser.timesOutKey(f.Function)
		}
		list = append(list, wait)
	}
	add(control.WaitOfRecords, f.records, o.recordsHeldSince(number))
	add(control.WaitOfTimers, f.records, f.records.heldSince)
	add(control.WaitOfTimers, f.timers, f.slowFrom)
	add(control.WaitOfExpiry, f.timers, o.expiredSince(func(fn protocol.TypeName) bool { return o.Lane(fn) == number }))
	return list
}

// recordsHeldSince returns since when records of a lane wait in the reorder buffer, or in topics that
// are paused for its watermark. It returns the zero time if none does.
func (o *timeOrder) recordsHeldSince(number int) (since time.Time) {
	if w := o.flows[number].records; o.isBehind(&w.series) {
		since = w.movedAt
	}
	for _, t := range o.tasks {
		if at, has := t.Ordering.ByTime.BufferedSince(number); has && (since.IsZero() || at.Before(since)) {
			since = at
		}
	}
	return since
}
