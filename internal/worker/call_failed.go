package worker

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/statefun-kafka/statefun-kafka/egress"
	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/lograte"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/calls"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/dispatch"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/failures"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/health"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/recorder"
	"github.com/statefun-kafka/statefun-kafka/invoker"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/router"
)

const (
	// firstBackoff and maxBackoff bound how long a parked address waits before it is tried again.
	firstBackoff = 200 * time.Millisecond
	maxBackoff   = time.Minute

	// fixableBackoff is how long an address waits at most whose answer was refused by the topic of an egress record: the topic
	// may be fixed at any time, and nobody else's failure tells when. fixableShare keeps many of them from calling all the
	// time: a partition makes no more such calls than one in that time.
	fixableBackoff = 5 * time.Second
	fixableShare   = 10 * time.Millisecond

	// retryShare does the same for all failures: a partition calls failing addresses no more than once in that time. Thousands of
	// them would else keep all others from being called and read, until their pauses have grown.
	retryShare = time.Millisecond
)

// callFailures decides what becomes of messages whose call has failed. Only the loop touches it.
type callFailures struct {
	log         *slog.Logger
	dispatcher  *dispatch.Dispatcher
	deadLetters *deadLetters
	recorder    *recorder.Recorder
	lines       failureLog
	book        *failures.Book // for operators
	progress    health.Progress
	ended       func(how control.EventType, was failures.Address)
}

// failed parks the address, or ends its messages when the endpoint's policy says so.
func (f *callFailures) failed(a *calls.Answer, err error, now time.Time) {
	c := a.Call
	traceFailed(a, err, now)
	if c.Context.Err() != nil {
		return // abandoned with its epoch
	}
	if refused, is := isTooMany(err); is {
		f.tooMany(a, refused, now)
		return
	}
	f.dispatcher.Admitted(c)
	if isTooLarge(err) || isAnswerTooLarge(err) {
		f.dispatcher.TooLarge(c, now)
		if c.Task.Halve(c.Call) { // at once, whatever the policy: the same batch would fail again
			f.log.Debug("request or answer too large, batch halved", "address", c.Target.String(), "inputs", c.Messages(), "error", err)
			return
		}
	}
	if isDown(err) {
		f.book.Ended(c.Target) // the endpoint is at fault, and says so itself
		c.Task.Return(c.Call)
		return
	}
	policy := c.Spec.OnFailure
	if policy != module.FailureRetry && !errors.Is(err, invoker.ErrNoRoom) { // the call has used up its budget or its attempts
		if refusedBatch(err) && c.Task.Halve(c.Call) {
			f.log.Warn("call failed; retrying its messages in smaller batches to find the one at fault",
				"address", c.Target.String(), "inputs", c.Messages(), "error", err)
			return
		}
		f.giveUp(a, policy, err, now)
		return
	}
	f.park(a, err, now)
}

// park lets the address of a failed call wait until it is retried.
func (f *callFailures) park(a *calls.Answer, err error, now time.Time) {
	c := a.Call
	attempts := c.Queue.Attempts() + 1
	wait := backoff.Jitter(backoffFor(attempts, c.Task.FailingAddresses(), err), 1, 1.25)
	var call *invoker.Error
	if errors.As(err, &call) { // its attempts are in the book already
		f.book.Postponed(c.Target, now.Add(wait))
	} else {
		f.book.Failed(c.Target, c.Task.Partition, attempt(err, now, now.Add(wait)))
	}
	level, suppressed := f.lines.level(c.Target.Type, err, now)
	if f.log.Enabled(c.Context, level) {
		f.log.Log(c.Context, level, "call failed, address is parked", "address", c.Target.String(), "inputs", c.Messages(), "attempts", attempts,
			"retry_in", wait.Round(time.Millisecond).String(), "error", err, "hidden_before", suppressed)
	}
	if attempts > 1 && mayTakeFewer(err) { // the first time it may be chance
		c.Narrow() // a batch that no call gets through as a whole must not keep its address for ever
	}
	if attempts == 1 {
		f.recordFailure(a, recording.Failed, err, now)
	}
	c.Task.Failed(c.Call, now.Add(wait))
}

// attemptFailed notes a failed attempt. The loop hears of it only when its call has used up its attempts, maybe minutes later. Calls are made
// by nobody but the loop, so it has begun.
func (w *Worker) attemptFailed(a protocol.Address, err *invoker.Error, next time.Time) {
	w.book.Failed(a, router.Partition(a.ID, w.running.Load().plan.Partitions), attempt(err, time.Now(), next))
}

// forgetLateFailure follows a call that was dropped. It may have reported a failed attempt after another call, or an operator, had ended its
// messages, or after its partition had left. Then nothing else would take the address out of the book.
func (w *runningWorker) forgetLateFailure(c *dispatch.Call) {
	if _, failing := w.book.Of(c.Target); !failing {
		return
	}
	if p := w.partitions[c.Task.Partition]; p == nil || p.task == nil || p.task.Status(c.Target).Messages == 0 {
		w.book.Ended(c.Target)
	}
}

// attempt is a failed call as the book of failing addresses has it.
func attempt(err error, now, next time.Time) failures.Attempt {
	a := failures.Attempt{At: now, Kind: reason(err), Error: err.Error(), Next: next}
	var call *invoker.Error
	if errors.As(err, &call) {
		a.Status = call.Status
	}
	return a
}

// isTooMany tells a call that its endpoint refused because there were too many.
func isTooMany(err error) (refused *invoker.Error, is bool) {
	is = errors.As(err, &refused) && refused.TooMany
	return refused, is
}

// tooMany gives the messages of a refused call back to their address. That is no failed attempt. The endpoint's policy applies
// only to an address that was refused for as long as a call may take while others were served: where everybody is
// refused, nobody's message is at fault.
func (f *callFailures) tooMany(a *calls.Answer, err *invoker.Error, now time.Time) {
	c := a.Call
	if f.dispatcher.Endpoint(c.Target.Type) != c.Endpoint() { // replaced since the call: nobody looks after who waits there
		c.Task.Return(c.Call)
		return
	}
	singledOut := f.dispatcher.Refused(c, now)
	f.logRefusals(c, err, now)
	if c.Spec.OnFailure != module.FailureRetry && singledOut >= c.Spec.Transport.Call {
		f.dispatcher.Admitted(c)
		f.giveUp(a, c.Spec.OnFailure, err, now)
		return
	}
	c.Task.Rest(c.Call)
	f.dispatcher.Postpone(c, now, err.RetryAfter)
}

const (
	// refusedFor is how long an endpoint refuses calls before the log says so, and refusalsLogged how often it does.
	refusedFor     = 3 * time.Second
	refusalsLogged = time.Minute
)

func (f *callFailures) logRefusals(c *dispatch.Call, err *invoker.Error, now time.Time) {
	e := c.Endpoint()
	if now.Sub(e.Refusals.Since) < refusedFor || now.Sub(e.Refusals.Logged) < refusalsLogged {
		return
	}
	e.Refusals.Logged = now
	f.log.Warn("endpoint refuses calls because there are too many: refused addresses wait, and any others are called as fast as it accepts them",
		"endpoint", e.Name(), "function", c.Target.Type.String(), "status", err.Status,
		"refused_addresses", e.Refused(), "error", err, "metric", "statefun_invoker_refused_calls_total")
}

// isDown tells a call that ended because its endpoint's circuit is open. What it failed with is not the fault of its address.
func isDown(err error) bool {
	var call *invoker.Error
	return errors.As(err, &call) && call.Down
}

// isTooLarge tells a function's refusal of a body for its size.
func isTooLarge(err error) bool { return errors.Is(err, invoker.ErrTooLarge) }

// backoffFor is how long an address waits after so many failures, beside others that are parked.
func backoffFor(attempts, parked int, err error) time.Duration {
	wait := backoff.After(attempts, firstBackoff, maxBackoff)
	if isFixable(err) {
		wait = min(wait, max(fixableBackoff, fixableShare*time.Duration(parked)))
	}
	return max(wait, min(retryShare*time.Duration(parked), maxBackoff))
}

// isFixable tells an answer that may be taken when it comes again.
func isFixable(err error) bool {
	var why *egress.Refusal
	return errors.As(err, &why) && why.Fixable()
}

// isAnswerTooLarge tells an answer that is larger than the endpoint allows.
func isAnswerTooLarge(err error) bool {
	var call *invoker.Error
	return errors.As(err, &call) && call.Kind == invoker.KindAnswerTooLarge
}

// refusedBatch tells a failure that one message of a batch may have caused from one of the endpoint as a whole, where
// every smaller batch would only use up the budget again. A connection that is dropped to the last attempt is how a
// function's process ends that crashes over its message, and how some servers refuse a body for its size; a server that is
// away lets nobody connect.
func refusedBatch(err error) bool {
	var call *invoker.Error
	if errors.Is(err, calls.ErrRefused) || !errors.As(err, &call) {
		return errors.Is(err, calls.ErrRefused)
	}
	switch call.Kind {
	case invoker.KindFunction, invoker.KindPanic, invoker.KindClosed:
		return true
	case invoker.KindStatus:
		return !call.Busy()
	}
	return false
}

// mayTakeFewer tells a failure after which a call with fewer messages may be answered: the function was reached, and may have been given more
// than it can do in the time of a call.
func mayTakeFewer(err error) bool {
	var call *invoker.Error
	if refusedBatch(err) || !errors.As(err, &call) {
		return refusedBatch(err)
	}
	switch call.Kind {
	case invoker.KindWriteTimeout, invoker.KindReadTimeout, invoker.KindCallTimeout:
		return true
	}
	return false
}

// mismatched makes a dead letter of an egress record that does not fit its schema, in the transaction of the rest of its answer.
func (f *callFailures) mismatched(a *calls.Answer, m calls.Mismatch, now time.Time) {
	if level, suppressed := f.lines.level(a.Target.Type, m.Why, now); f.log.Enabled(a.Context, level) {
		f.log.Log(a.Context, level, "output record does not fit its schema and is dead-lettered", "address", a.Target.String(), "egress", m.Egress,
			"error", m.Why, "hidden_before", suppressed)
	}
	f.deadLetters.addMessage(a.Task.Partition, a.Target.Type, f.deadLetters.OfMismatch(a.Target, m.Egress, m.Record, m.Why))
}

// giveUp ends the messages of a call by policy.
func (f *callFailures) giveUp(a *calls.Answer, policy string, err error, now time.Time) {
	f.log.Error("call failed for good", "address", a.Target.String(), "inputs", a.Messages(), "policy", policy, "error", err)
	if policy == module.FailureSkip {
		f.progress.Skipped(a.Target.Type, a.Messages(), now)
	}
	f.drop(a, policy != module.FailureSkip, err, now)
}

// drop ends the messages of a failed call, with or without dead letters.
func (f *callFailures) drop(a *calls.Answer, deadLetter bool, err error, now time.Time) {
	c := a.Call
	was := f.book.Ended(c.Target)
	f.ended(control.EventGivenUp, was)
	f.recordFailure(a, recording.GivenUp, err, now)
	for _, d := range c.Task.Drop(c.Call) {
		c.Task.GiveUpWeb(&d.Envelope, now)
		if deadLetter {
			f.deadLetters.addMessage(c.Task.Partition, d.Target.Type, f.deadLetters.OfFailed(d, was, reason(err), err))
		}
	}
}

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
	w.shutdown.fail(fmt.Errorf("record %s partition %d offset %d is invalid for function %s: %s: "+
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

const (
	// failureLogged is how often the log warns of one kind of failure of one function. There may be thousands of addresses that
	// fail for the same reason, each again and again.
	failureLogged = time.Minute

	// mostFailures bounds the kinds that are remembered: names of functions and topics come from messages.
	mostFailures = 1024
)

// failureLog says which failed calls the log warns of. Those between are for who debugs. Only the loop touches it.
type failureLog map[failureKind]*failureLine

// failureKind is a function and why its calls fail.
type failureKind struct {
	function   protocol.TypeName
	why, topic string
}

type failureLine struct {
	logged     lograte.Limiter
	suppressed int // failures since the last warning
}

// level is that of the line about a failure, with the number of those that were suppressed before it.
func (l failureLog) level(fn protocol.TypeName, err error, now time.Time) (level slog.Level, suppressed int) {
	kind := reasonOf(fn, err)
	line := l[kind]
	if line == nil {
		if len(l) >= mostFailures {
			clear(l)
		}
		line = &failureLine{}
		l[kind] = line
	}
	if !line.logged.Allow(now, failureLogged) {
		line.suppressed++
		return slog.LevelDebug, 0
	}
	suppressed, line.suppressed = line.suppressed, 0
	return slog.LevelWarn, suppressed
}

func reasonOf(fn protocol.TypeName, err error) failureKind {
	kind := failureKind{function: fn}
	var topic *egress.Refusal
	var call *invoker.Error
	switch {
	case errors.As(err, &topic):
		kind.why, kind.topic = topic.Reason, topic.Topic
	case errors.As(err, &call):
		kind.why = call.Kind
	case errors.Is(err, calls.ErrRefused):
		kind.why = "refused"
	}
	return kind
}
