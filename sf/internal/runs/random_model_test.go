package runs_test

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
)

// This file is the model of one run: a plain interpreter of the rules in the comments of package workflow.
// It is a coroutine that never crashes, so it has no journal, no keys and no cache.

// A task is a step, a timer, a wait for a signal, or the mark of a Cancel.
type task struct {
	kind, text string
	in         modelContext
	index      int
	// began counts the results before the task, and ended those up to its own.
	began, ended int
	value        string
	err          error
	isRefused    bool // Its Context was over, so it has not begun.
	isRemoved    bool // It is a timeout that the code has stopped.

	inTime   *task // takes the signal that came before the limit of this wait
	isInTime bool  // It is such a task.

	failures, round    int
	pauses, wasStopped bool

	seed    Seed
	isAgain bool // The run has seen this child fail.
	key     string
}

func (t *task) is(kinds ...string) bool { return slices.Contains(kinds, t.kind) }
func (t *task) asks() bool              { return t.is("step", "call", "child") }
func (t *task) isOneWay() bool          { return t.is("send", "publish", "cancelChild") }
func (t *task) isOpen() bool            { return t.ended == 0 && !t.isRemoved && !t.isOneWay() }

// An effect is what the engine has to send. The answer to it belongs to a round of the task.
type effect struct {
	text  string
	task  *task
	round int
}

type modelRun struct {
	actor   *actor
	version int
	seed    Seed
	books   *books // outlast retries

	tasks, results, awaited []*task
	undos                   []func(machine) error
	cancels                 int
	// cancelsBeforeUndo is 0 until the code has returned an error.
	cancelsBeforeUndo int
	isSilent          bool    // A retry gives the code the results that stay.
	kept              []*task // by that retry

	hasEnded, hasUndoneAll bool
	value                  string
	err                    error

	yield  func(struct{}) bool
	resume func() (struct{}, bool)
	stop   func()
}

type restartWith struct{ Seed }

func (restartWith) Error() string { return "restart" }

// abandoned is the panic that ends the code of a run in its wait.
type abandoned struct{}

func (r *modelRun) start() {
	r.resume, r.stop = iter.Pull(func(yield func(struct{}) bool) {
		defer func() {
			if cause := recover(); cause != nil && cause != (abandoned{}) {
				panic(cause)
			}
		}()
		r.yield = yield
		r.value, r.err = runProgram(modelContext{run: r}, r.actor.id, r.version, r.seed)
		_, restarts := r.err.(restartWith)
		if restarts && r.cancels > 0 {
			r.err, restarts = workflow.ErrCancelled, false
		}
		if r.err != nil && !restarts {
			r.compensate()
		}
		r.hasEnded = true
	})
	r.resume()
}

func (r *modelRun) waitUntil(isReady func() bool, awaited ...*task) {
	for r.awaited = awaited; !isReady(); {
		if !r.yield(struct{}{}) {
			panic(abandoned{})
		}
	}
}

// compensate cancels the children, waits for them and for the attempts, and undoes the last step first.
func (r *modelRun) compensate() {
	r.cancelsBeforeUndo = max(r.cancels, 1)
	c, open := modelContext{run: r, undoes: true}, r.open()
	for _, t := range open {
		if t.is("child") {
			c.begin(&task{kind: "cancelChild", text: t.text})
		}
	}
	for _, t := range open {
		if t.is("child") || t.is("step") && (len(r.undos) > 0 || r.actor.hasParent) {
			r.waitUntil(func() bool { return t.ended > 0 })
		}
	}
	r.hasUndoneAll = true
	for _, undo := range slices.Backward(r.undos) {
		if undo(c) != nil {
			r.err, r.hasUndoneAll = errPlain, false
		}
	}
}

func (r *modelRun) open() []*task {
	return slices.DeleteFunc(slices.Clone(r.tasks), func(t *task) bool { return !t.isOpen() })
}

func (r *modelRun) emit(t *task, words ...any) {
	if !r.isSilent {
		r.actor.effects = append(r.actor.effects, effect{fmt.Sprintln(words...), t, t.round})
	}
}

func (r *modelRun) request(t *task) {
	switch t.pauses, t.wasStopped = false, false; t.kind {
	case "step":
		r.emit(t, "attempt", t.failures+1, t.text)
	case "receive", "cancel":
	default:
		r.emit(t, t.kind, t.text)
	}
}

func (r *modelRun) finish(t *task, value string, err error) {
	r.results = append(r.results, t)
	t.ended, t.value, t.err = len(r.results), value, err
	r.resume()
}

func (r *modelRun) cancel() {
	t := &task{kind: "cancel", index: len(r.tasks), began: len(r.results)}
	r.tasks, r.cancels = append(r.tasks, t), r.cancels+1
	r.finish(t, "", nil)
}

// isOver reports whether a step gets no further attempt.
func (r *modelRun) isOver(t *task) bool {
	return t.in.err() != nil || r.cancelsBeforeUndo > 0 && !t.in.undoes
}

// answer takes the outcome of an attempt.
func (r *modelRun) answer(t *task, value string, err error) {
	pause := errBusy.After
	if err == errPlain {
		t.failures++
		pause = time.Second << (t.failures - 1)
	}
	switch {
	case err == nil || err == errDeclined:
		r.finish(t, value, err)
	case t.failures == 3 || r.isOver(t):
		r.finish(t, "", cmp.Or(t.in.err(), errPlain))
	default:
		t.pauses, t.round = true, t.round+1
		r.emit(t, "pause", pause, t.request())
	}
}

// endAttempts fails the steps that are over and pause, and stops the others, unless they are shielded.
func (r *modelRun) endAttempts() (hasFailed bool) {
	for _, t := range r.open() {
		switch {
		case r.hasEnded || !t.is("step") || !r.isOver(t):
		case t.pauses:
			r.finish(t, "", cmp.Or(t.in.err(), errPlain))
			hasFailed = true
		case !t.wasStopped && (t.in.err() != nil || !t.in.isShielded):
			t.wasStopped = true
			r.emit(t, "stop", t.request())
		}
	}
	return hasFailed
}

// receiver returns the task that gets the next signal, or nil.
func (r *modelRun) receiver() *task {
	if i := slices.IndexFunc(r.awaited, func(t *task) bool { return t.is("receive") && t.isOpen() }); i >= 0 {
		return r.awaited[i]
	}
	return nil
}

// A modelContext is the machine of the model.
type modelContext struct {
	run                *modelRun
	timeouts           []*task
	isShielded, undoes bool
}

func (c modelContext) err() error {
	if c.run.cancels > 0 && !c.isShielded && !c.undoes {
		return workflow.ErrCancelled
	}
	for _, t := range c.timeouts {
		if t.ended > 0 {
			return workflow.ErrTimeout
		}
	}
	return nil
}

func (c modelContext) begin(t *task) *task {
	r := c.run
	t.in, t.err = c, c.err()
	if t.isRefused = t.err != nil; t.isRefused {
		r.books.doubt(t)
		return t
	}
	t.index, t.began, r.tasks = len(r.tasks), len(r.results), append(r.tasks, t)
	r.request(t)
	return t
}

func (c modelContext) step(text string) handle { return c.begin(&task{kind: "step", text: text}) }
func (c modelContext) call(text string) handle { return c.begin(&task{kind: "call", text: text}) }
func (c modelContext) next() handle            { return c.begin(&task{kind: "receive"}) }
func (c modelContext) send(text string) error  { return c.begin(&task{kind: "send", text: text}).err }
func (c modelContext) restart(seed Seed) error { return restartWith{seed} }

func (c modelContext) publish(text string) error {
	return c.begin(&task{kind: "publish", text: text}).err
}

func (c modelContext) after(d time.Duration) handle {
	return c.begin(&task{kind: "timer", text: d.String()})
}

func (c modelContext) child(id string, seed Seed) handle {
	hasFailed := slices.ContainsFunc(c.run.results, func(t *task) bool { return t.is("child") && t.text == id && t.err != nil })
	return c.begin(&task{kind: "child", text: id, seed: seed, isAgain: hasFailed})
}

func (c modelContext) withTimeout(d time.Duration) (machine, func()) {
	t := c.after(d).(*task)
	c.timeouts = append(slices.Clone(c.timeouts), t)
	return c, func() { t.isRemoved = t.ended == 0 }
}

func (c modelContext) withoutCancel() machine {
	return modelContext{run: c.run, isShielded: true, undoes: c.undoes}
}

func (c modelContext) undo(_ bool, compensate func(machine) error) {
	c.run.undos = append(c.run.undos, compensate)
}

func (c modelContext) all(handles ...handle) ([]string, error) { return getEach(c, handles) }

func (c modelContext) get(h handle) (string, error) {
	if _, err := c.await(h); err != nil {
		return "", err
	}
	t := taskOf(h)
	return t.value, t.err
}

func taskOf(h handle) *task { return cmp.Or(h.(*task).inTime, h.(*task)) }

func (c modelContext) wasOverBefore(t *task) bool {
	return !t.isInTime && slices.ContainsFunc(c.run.results[:t.ended-1], func(earlier *task) bool {
		return slices.Contains(c.timeouts, earlier) || earlier.is("cancel") && !c.isShielded && !c.undoes
	})
}

// takeInTime gives a wait that only a limit has ended a signal of the inbox. Here all of them are in time.
func (c modelContext) takeInTime(tasks []*task) int {
	r := c.run
	late := slices.IndexFunc(tasks, func(t *task) bool {
		if t.isRefused {
			return t.is("receive") && t.err == workflow.ErrTimeout && c.err() != workflow.ErrCancelled
		}
		return t.is("receive") && t.ended == 0 && c.err() == workflow.ErrTimeout
	})
	hasSignal := len(r.actor.inbox) > 0
	if next := len(r.tasks); next < len(r.kept) {
		hasSignal = r.kept[next].isInTime && r.kept[next].began == len(r.results)
	}
	if late < 0 || !hasSignal || slices.ContainsFunc(tasks, func(t *task) bool { return t.ended > 0 && !c.wasOverBefore(t) }) {
		return -1
	}
	t := modelContext{run: r, isShielded: true, undoes: c.undoes}.begin(&task{kind: "receive", isInTime: true})
	r.waitUntil(func() bool { return t.ended > 0 }, t)
	tasks[late].inTime = t
	return late
}

func (c modelContext) first(handles ...handle) (int, error) {
	winner, err := c.await(handles...)
	if err != nil {
		return -1, err
	}
	t := taskOf(handles[winner])
	if t.isRefused {
		return -1, t.err
	}
	if c.wasOverBefore(t) {
		return -1, c.err()
	}
	return winner, nil
}

func (c modelContext) await(handles ...handle) (winner int, err error) {
	var tasks []*task
	for _, h := range handles {
		tasks = append(tasks, taskOf(h))
	}
	if i := c.takeInTime(tasks); i >= 0 {
		return i, nil
	}
	if i := slices.IndexFunc(tasks, func(t *task) bool { return t.isRefused }); i >= 0 {
		return i, nil
	}
	c.run.waitUntil(func() bool {
		for _, result := range c.run.results {
			if winner = slices.Index(tasks, result); winner >= 0 {
				return true
			}
		}
		winner, err = -1, c.err()
		switch t := tasks[0]; {
		case len(tasks) == 1 && t.is("step") && t.in.err() != nil: // The attempt under way is awaited.
			err = nil
		case c.undoes && t.is("timer") && c.run.cancels > c.run.cancelsBeforeUndo:
			err = workflow.ErrCancelled
		}
		return err != nil
	}, tasks...)
	return winner, err
}

func (r *modelRun) isCancelled() bool {
	return r.cancels > 0 && errors.Is(r.err, workflow.ErrCancelled)
}
