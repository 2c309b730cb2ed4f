package runs_test

import (
	"fmt"
	"slices"
	"strings"

	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

// This file plays the operator who retries and restarts runs, and compares each retry with what PlanRetry announces.

func (w *world) anyRetry(s *site) (wire.Retry, *wire.Journal) {
	history := s.stored(true).History
	retry := wire.Retry{Run: history.Run, Epoch: history.Epoch, Force: !w.oneIn(4), AcceptKeyChange: true}
	if len(history.Steps) > 0 && w.oneIn(2) {
		retry.Step = history.Steps[w.IntN(1+w.IntN(len(history.Steps)))].Name
	}
	retry.NewKey = w.oneIn(4) && history.PlanRetry(retry.Step).HasKey()
	return retry, history
}

// retry reports whether it has sent a Retry or a Restart.
func (w *world) retry(s *site) bool {
	if w.retries == 0 || s.state != wire.Failed && s.state != wire.Cancelled || slices.ContainsFunc(s.queue, func(m message) bool { return m.mayRetry }) {
		return false
	}
	w.retries--
	retry, _ := w.anyRetry(s)
	value, model := jsonOf(wire.RetryType, retry), func() { w.retryModel(s, retry) }
	if w.oneIn(3) {
		value = jsonOf(wire.RestartType, wire.Restart{Run: retry.Run, Epoch: retry.Epoch, Force: retry.Force})
		model = func() { w.restartModel(s, retry.Force) }
	}
	m := w.fromOutside(value, model)
	m.mayRetry = true
	s.queue = slices.Insert(s.queue, 0, m)
	if w.count("repeated Retries", w.oneIn(3)) { // It names the epoch, so the second one does nothing.
		w.attempts = append(w.attempts, &pending{site: s, reply: w.fromOutside(value, func() {})})
	}
	return true
}

// retryModel runs before the answer of the call is applied, so the history is still stored.
func (w *world) retryModel(s *site, retry wire.Retry) {
	history := s.stored(true).History
	plan := history.PlanRetry(retry.Step)
	from := slices.IndexFunc(history.Steps, func(step wire.Step) bool { return step.Name == plan.From })
	rewind := s.run.rewindTo(from, plan.FromCompensation)
	namesOf := func(tasks []*task) (names []string) {
		for _, t := range tasks {
			names = append(names, history.Steps[t.index].Name)
		}
		return names
	}
	if !slices.Equal(plan.Again, namesOf(rewind.again)) || !slices.Equal(plan.Later, namesOf(rewind.later)) {
		w.fatalf("the plan is %+v, and the model repeats %q at once and %q later", plan, namesOf(rewind.again), namesOf(rewind.later))
	}
	for _, t := range rewind.later {
		if t.in.undoes && !slices.Contains(plan.Undone, history.Steps[t.index].Name) {
			w.fatalf("the plan %+v passes by the compensation %q", plan, t.text)
		}
	}
	if history.End.Cancel != s.needsForce {
		w.fatalf("the history says that a Cancel has come: %t", history.End.Cancel)
	}
	isKeptUndo := func(t *task) bool { return t.in.undoes && t.began < rewind.cut }
	if w.count("retries that need force", !retry.Force && s.needsForce) ||
		w.count("retries past compensations", len(plan.Undone) > 0 && !slices.ContainsFunc(s.run.tasks, isKeptUndo)) {
		return
	}
	w.count("retries", true)
	w.count("retries of compensations", plan.FromCompensation)
	w.logf("the retry repeats %q at once", plan.Again)
	if w.count("retries with a new key", retry.NewKey) {
		s.run.books.renewed[s.run.tasks[from].request()]++
		s.run.books.doubt(s.run.tasks[from])
	}
	for _, t := range rewind.again {
		// A run does not wait for a call before it undoes it. The plan announces that such a call repeats.
		isUndone := func(other *task) bool {
			return other.text == "refund"+strings.TrimPrefix(t.text, "pay") && other.began < rewind.cut
		}
		if t.is("call") && slices.ContainsFunc(s.run.tasks, isUndone) {
			s.run.books.paidLate[strings.TrimPrefix(t.text, "pay ")] = true
		}
	}
	s.retry(rewind)
}

func (w *world) restartModel(s *site, force bool) {
	if !w.count("restarts that need force", !force && (s.needsForce || s.hasFailedToUndo())) {
		w.count("restarts", true)
		w.restarts++
		s.restart = w.restarts
		s.begin(s.run.seed)
	}
}

func (s *site) hasFailedToUndo() bool {
	history := s.stored(true).History
	return history != nil && len(history.PlanRestart().NotUndone) > 0
}

// startChild is what the start of a parent's task does in the model.
func (w *world) startChild(s *site, parent *task, isParentRetried bool) {
	restart := parent.in.run.books.restart
	isAnew := restart != 0 && restart != s.restart && s.startID != parent.key
	switch hasFailed := s.state == wire.Failed; {
	case isAnew && (s.isRunning() || s.hasFailedToUndo()):
		s.effects = append(s.effects, effect{text: fmt.Sprintln("reply", "", errPlain), task: parent})
		return
	case hasFailed && s.startID == parent.key:
		if w.count("children that are retried with their parents", isParentRetried) {
			w.retryModel(s, wire.Retry{})
		}
	case s.state == "" || w.count("children that are restarted with their parents", isAnew) || w.count("children that run again", hasFailed && parent.isAgain):
		s.startID, s.inbox, s.hasParent, s.restart = parent.key, nil, true, restart
		s.begin(parent.seed)
	}
	s.join(parent)
}
