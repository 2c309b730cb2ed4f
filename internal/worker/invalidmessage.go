package worker

import (
	"errors"
	"fmt"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/calls"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/failures"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/health"
	"github.com/statefun-kafka/statefun-kafka/invoker"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// A function answers with status 422 when a message is at fault, mostly because the function cannot decode it. What becomes of the message
// depends on who can correct it. Producers and web clients are outside of the application, so their message must not hold its address. A
// message of a function or a timer is the application's own, and the next version of the application may be able to read it.

// asInvalid returns the error of a call whose function has called a message invalid, and nil for all other errors.
func asInvalid(err error) *invoker.Error {
	if call, is := errors.AsType[*invoker.Error](err); is && call.Kind == invoker.KindInvalidMessage {
		return call
	}
	return nil
}

// invalidMessage decides what becomes of a call that has an invalid message.
func (w *runningWorker) invalidMessage(a *calls.Answer, err *invoker.Error) {
	c := a.Call
	traceFailed(a, err, w.now)
	w.dispatcher.Admitted(c)
	if c.Task.Halve(c.Call) { // the answer does not say which message it is
		return
	}
	if origin := c.Origin(0); origin.Topic != "" {
		w.invalidRecord(a, origin, err)
		return
	}
	policy := c.Spec.OnFailure
	if request := task.WebCaller(c.Target, c.Invocations()[0]); request != nil {
		if policy == module.FailureRetry {
			policy = module.FailureDeadLetter
		}
		if c.Task.RefuseWeb(*request, err.Reason, w.now) {
			if w.web.Awaited(*request) { // a client that was told 202 may never ask again, so its message is kept as a dead letter
				policy = module.FailureSkip
			}
			w.log.Debug("invalid message of a web client", "address", c.Target.String(), "error", err)
			w.failures.drop(a, policy != module.FailureSkip, err, w.now)
			return
		}
	}
	switch stream := (failures.Stream{Function: c.Target.Type}); {
	case policy == module.FailureRetry:
		w.parkInvalid(a, err)
	case w.book.MayGiveUp(stream):
		w.failures.giveUp(a, policy, err, w.now)
	default:
		w.holdInvalid(a, err, stream)
	}
}

// invalidRecord applies the invalidRecordHandling of its topic to an invalid message that was a record.
func (w *runningWorker) invalidRecord(a *calls.Answer, origin task.Origin, err *invoker.Error) {
	handling, evenIfMost := w.sources.InvalidHandling(origin.Topic)
	stream := failures.Stream{Function: a.Target.Type, Topic: origin.Topic}
	if handling.Type != module.InvalidFail && !evenIfMost && !w.book.MayGiveUp(stream) {
		w.holdInvalid(a, err, stream)
		return
	}
	w.metrics.invalid.WithLabelValues(origin.Topic, err.Kind, handling.Type).Inc()
	w.log.Log(a.Context, handling.LogLevel, "invalid record", "topic", origin.Topic, "partition", origin.Partition, "offset", origin.Offset,
		"address", a.Target.String(), "reason", err.Kind, "error", err.Reason, "handling", handling.Type)
	if handling.Type != module.InvalidFail {
		w.failures.drop(a, handling.Type == module.InvalidDeadLetter, err, w.now)
		return
	}
	a.Task.Return(a.Call.Call)
	w.end.fail(fmt.Errorf("record %s partition %d offset %d is invalid for function %s: %s: "+
		"fix the producer or the function, or set invalidRecordHandling to skip or dead-letter",
		origin.Topic, origin.Partition, origin.Offset, a.Target.Type, err.Reason))
}

// parkInvalid lets the address of an invalid message wait. The invoker has not reported the attempt, because most invalid messages end at once,
// and their addresses never count as failing.
func (w *runningWorker) parkInvalid(a *calls.Answer, err *invoker.Error) {
	w.book.Failed(a.Target, a.Task.Partition, attempt(err, w.now, time.Time{}))
	w.failures.park(a, err, w.now)
}

// holdInvalid lets an invalid message wait because its stream has no budget. The log says so once, since the messages before were given up.
func (w *runningWorker) holdInvalid(a *calls.Answer, err *invoker.Error, stream failures.Stream) {
	w.parkInvalid(a, err)
	if w.book.Hold(a.Target, stream) {
		what, advice := whyHeld(stream)
		w.log.Warn("most messages are invalid, so they wait", "what", what, "advice", advice)
	}
}

// accepted adds the messages of a call that has succeeded to the budgets for invalid messages. The call must not be applied yet.
func (w *runningWorker) accepted(c *task.Call) {
	if !w.book.HasBudgets() {
		return
	}
	for i := range c.Messages() {
		w.book.Accepted(failures.Stream{Function: c.Target.Type, Topic: c.Origin(i).Topic})
	}
}

// mostlyInvalid tells operators of the functions whose invalid messages wait. It quotes no error, because every role may see it and the error
// may have a value in it. The failing addresses have the errors.
func (w *runningWorker) mostlyInvalid() (list []control.Hindrance) {
	for _, held := range w.book.Held() {
		h := control.Hindrance{Kind: control.HindranceMostlyInvalid, Since: health.TimeOrNil(held.Since)}
		h.What, h.Advice = whyHeld(held.Stream)
		list = append(list, h)
	}
	return list
}

func whyHeld(s failures.Stream) (what, advice string) {
	advice = "Deploy a version of the function that can read them; the workers try again by themselves. If they are really invalid, skip them"
	if s.Topic == "" {
		return fmt.Sprintf("%s calls most of its messages invalid, so they wait", s.Function), advice
	}
	return fmt.Sprintf("%s calls most records of topic %s invalid, so they wait", s.Function, s.Topic), advice + ", or set invalidRecordHandling.evenIfMost"
}
