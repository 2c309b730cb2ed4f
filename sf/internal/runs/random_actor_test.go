package runs_test

import (
	"cmp"
	"fmt"
	"slices"

	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

// This file is the model of an address: how its runs begin, end and are retried.

type actor struct {
	id      string
	state   string // empty before the first start
	run     *modelRun
	startID string
	restart int // the number of the Restart behind the run, or 0
	inbox   []string
	callers []*task
	// hasParent says that a parent has begun the run, and so may undo its steps.
	hasParent bool
	// needsForce says that a Cancel has come, and has not been the cause of the end.
	needsForce bool

	version int // of the server that takes the call
	effects []effect
	onEnd   func(*modelRun)
}

func (a *actor) isRunning() bool { return a.state == wire.Running }

// waitsFor reports whether an answer still counts.
func (a *actor) waitsFor(e effect) bool {
	return a.isRunning() && e.task.in.run == a.run && e.task.isOpen() && e.task.round == e.round
}

func (a *actor) begin(seed Seed) {
	a.run, a.state, a.needsForce = &modelRun{actor: a, version: a.version, seed: seed, books: newBooks(a.restart)}, wire.Running, false
	a.run.start()
}

// goOn lets the run go on until it waits for the world.
func (a *actor) goOn() {
	for a.isRunning() {
		r := a.run
		again, restarts := r.err.(restartWith)
		switch {
		case r.hasEnded && restarts:
			a.onEnd(r)
			a.begin(again.Seed)
		case r.hasEnded && r.err == nil:
			a.end(wire.Done)
		case r.hasEnded && r.isCancelled():
			a.end(wire.Cancelled)
		case r.hasEnded:
			a.end(wire.Failed)
		case r.endAttempts():
		case len(a.inbox) > 0 && r.receiver() != nil:
			letter := a.inbox[0]
			a.inbox = a.inbox[1:]
			r.finish(r.receiver(), letter, nil)
		default:
			return
		}
	}
}

func (a *actor) end(state string) {
	r := a.run
	r.stop()
	a.state, a.needsForce = state, state == wire.Failed && r.cancels > 0
	if state == wire.Cancelled {
		r.value, r.err = "", errPlain // The caller has not been cancelled.
	}
	a.onEnd(r)
	for _, caller := range a.callers {
		a.join(caller)
	}
	a.callers = nil
}

func (a *actor) join(caller *task) {
	if a.isRunning() {
		a.callers = append(a.callers, caller)
	} else {
		a.effects = append(a.effects, effect{text: fmt.Sprintln("reply", a.run.value, identityOf(a.run.err)), task: caller})
	}
}

func (a *actor) signal(text string) {
	if a.isRunning() || a.state == wire.Failed {
		a.inbox = append(a.inbox, text)
	}
}

func (a *actor) cancel(force bool) {
	switch {
	case !a.isRunning():
		a.needsForce = a.state == wire.Failed
	case force:
		a.run.hasUndoneAll = false
		a.end(wire.Cancelled)
	default:
		a.run.cancel()
	}
}

// A rewind is what a retry does with the tasks of a run.
type rewind struct {
	cut int // Only the results before this one stay in their places.
	// again are asked at once, later are forgotten, and answered have succeeded behind the cut.
	again, later, answered []*task
}

// rewindTo goes back to before the result of the task with an index, and usually to before any Cancel.
func (r *modelRun) rewindTo(from int, keepsCancels bool) (w rewind) {
	if from >= 0 {
		t := r.tasks[from]
		if w.cut = cmp.Or(t.ended, t.began+1); t.isOneWay() {
			w.cut = t.began
		}
	}
	if i := slices.IndexFunc(r.results, func(t *task) bool { return t.is("cancel") }); i >= 0 && !keepsCancels {
		w.cut = min(w.cut, i+1)
	}
	for _, t := range r.tasks {
		switch {
		case t.began >= w.cut && (t.asks() || t.isOneWay()):
			w.later = append(w.later, t)
		case !t.asks() || t.ended > 0 && t.ended < w.cut:
		case t.ended > 0 && t.err == nil && t.index != from:
			w.answered = append(w.answered, t)
		default:
			w.again = append(w.again, t)
		}
	}
	slices.SortFunc(w.answered, func(a, b *task) int { return a.ended - b.ended })
	return w
}

// retry runs the program anew with the results that stay. Signals behind the cut return to the inbox.
func (a *actor) retry(w rewind) {
	old, kept := a.run, max(w.cut-1, 0)
	r := &modelRun{actor: a, version: old.version, seed: old.seed, books: old.books, isSilent: w.cut > 0}
	a.run, a.state, a.needsForce = r, wire.Running, false
	r.kept = slices.DeleteFunc(slices.Clone(old.tasks), func(t *task) bool { return t.began >= w.cut })
	unread := a.inbox // They return when the code has its results.
	a.inbox = nil
	r.start()
	for _, t := range old.results[:kept] {
		if t.is("cancel") {
			r.cancel()
		} else {
			r.finish(r.tasks[t.index], t.value, t.err)
		}
	}
	if r.isSilent {
		r.isSilent = false
		for _, t := range r.open() {
			if !slices.Contains(w.answered, old.tasks[t.index]) {
				r.request(t)
			}
		}
	}
	for _, t := range w.answered {
		if !r.hasEnded {
			r.finish(r.tasks[t.index], t.value, nil)
		}
	}
	a.inbox, r.kept = unread, nil
	for _, t := range slices.Backward(old.results[kept:]) {
		if t.is("receive") {
			a.inbox = slices.Insert(a.inbox, 0, t.value)
		}
	}
}
