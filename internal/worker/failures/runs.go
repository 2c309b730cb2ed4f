package failures

import (
	"errors"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow/notice"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/calls"
	"github.com/statefun-kafka/statefun-kafka/invoker"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// The run of a workflow cannot do without its timers and replies. So onFailure drops no message of a run, and a run is told of each drop that concerns it.

// Policy returns the onFailure that holds for the address of a call.
func Policy(c *calls.Call) string {
	if c.Spec.OnFailure != module.FailureRetry && c.Task.States.HasRun(c.Target) {
		return module.FailureRetry
	}
	return c.Spec.OnFailure
}

// YieldToCancel settles a failed or held call that stands in the way of a Cancel with force, and reports whether it has. Such a Cancel is the only way to end a
// run whose code fails, so each message that fails before it becomes a dead letter.
func (h *Handler) YieldToCancel(c *calls.Call, err error, now time.Time) bool {
	if !c.HasStateOf(workflow.JournalType) || reachOf(err) != invoker.ReachedAlways || errors.Is(err, invoker.ErrNoRoom) {
		return false
	}
	ahead := c.Task.ForcedCancel(c.Target)
	if ahead < 0 || !c.Task.States.HasRun(c.Target) {
		return false
	}
	if c.Halve() {
		return true
	}
	if ahead > 0 {
		h.GiveUp(c, module.FailureDeadLetter, err, now)
	}
	return ahead > 0
}

// dropped tells those who wait for a dropped message, or for its reply: web clients, windows and runs.
func (h *Handler) dropped(t *task.Task, d *task.Dropped, deadLetter bool, now time.Time) {
	t.Web.GiveUp(&d.Envelope, now)
	h.tellWindow(t, d.Envelope, deadLetter, now)
	fate := "is a dead letter"
	if !deadLetter {
		fate = "was skipped"
	}
	h.Loop.Send(t.Partition, notice.ForCaller(d.Envelope, fate, now))
	if d.Origin != nil || !t.States.HasRun(d.Target) { // A record is a start or a signal.
		return
	}
	journal, err := t.States.Journal(d.Target)
	if err != nil {
		h.Loop.Fail(err)
	}
	h.Loop.Send(t.Partition, notice.ForReceiver(d.Envelope, journal))
}
