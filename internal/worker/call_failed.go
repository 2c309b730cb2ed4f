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

	// fixableBackoff caps the wait of an address whose answer was refused by the topic of an egress record, or whose call found no server:
	// either may be fixed at any time, and only a retry finds out. fixableShare raises the cap when many addresses wait, so that a partition makes
	// at most one such call in that time.
	fixableBackoff = 5 * time.Second
	fixableShare   = 10 * time.Millisecond

	// retryShare spaces out the retries of all failures: a partition calls a failing address at most once in that time. Otherwise thousands of
	// failing addresses would keep all others from being called and read, until their backoffs have grown.
	retryShare = time.Millisecond
)

// callFailures decides what happens to the messages of a failed call. Only the loop touches it.
type callFailures struct {
	log         *slog.Logger
	dispatcher  *dispatch.Dispatcher
	deadLetters *deadLetters
	recorder    *recorder.Recorder
	lines       failureLog
	book        *failures.Book // lists failing addresses for operators
	progress    health.Progress
	ended       func(how control.EventType, was failures.Address)
}

// failed handles a failed call: it halves the batch, gives the messages back, parks the address, or gives the messages up if onFailure says so.
func (f *callFailures) failed(c *calls.Call, err error, now time.Time) {
	traceFailed(c, err, now)
	if c.Context.Err() != nil {
		return // The call was cancelled, for example because its epoch has ended.
	}
	if refused, is := isTooMany(err); is {
		f.tooMany(c, refused, now)
		return
	}
	f.dispatcher.Admitted(&c.Call)
	if isTooLarge(err) || isAnswerTooLarge(err) {
		f.dispatcher.TooLarge(&c.Call, now)
		if c.Halve() { // Retry at once, whatever the policy: the same batch would fail again.
			f.log.Debug("request or answer too large, batch halved", "address", c.Target.String(), "inputs", c.Messages(), "error", err)
			return
		}
	}
	if isDown(err) && !cutOffAgain(c, err) && !f.timedOutTooOften(c, err) {
		f.book.Ended(c.Target) // The endpoint is at fault, not the address, and its circuit reports that.
		c.Return()
		return
	}
	policy := c.Spec.OnFailure
	switch reach := reachOf(err); { // The call has used up its time or its attempts.
	case policy == module.FailureRetry, errors.Is(err, invoker.ErrNoRoom), reach == invoker.ReachedNever:
		f.park(c, err, now)
	case reach == invoker.ReachedPartly && !c.Queue.Excused(): // A restart looks like a message that kills its server, but does not repeat itself.
		c.Queue.Excuse()
		f.park(c, err, now)
	case (mayBeOneMessage(err) || reach == invoker.ReachedPartly) && c.Halve():
		f.log.Warn("call failed; retrying its messages in smaller batches to find the one at fault",
			"address", c.Target.String(), "inputs", c.Messages(), "error", err)
	default:
		f.giveUp(c, policy, err, now)
	}
}

// reachOf says which attempts of a failed call have found a server.
func reachOf(err error) invoker.Reach {
	if call, is := errors.AsType[*invoker.Error](err); is {
		return call.Reach
	}
	return invoker.ReachedAlways
}

// cutOffAgain reports whether the server has gone during a call whose messages were excused for that before. An open circuit does not protect
// them: a message that kills its server opens the circuit itself, and would do so after each restart.
func cutOffAgain(c *calls.Call, err error) bool {
	call, is := errors.AsType[*invoker.Error](err)
	return is && c.Queue.Excused() && (call.Reach == invoker.ReachedPartly || call.Kind == invoker.KindClosed)
}

// timedOutTooOften counts a call that the function has not answered in time while the circuit is open, and reports whether maxAttempts is used up.
// Messages that take too long open the circuit themselves, and the function would work on them for ever. A function that hangs looks the same,
// so this holds only for dead letters, which can be replayed.
func (f *callFailures) timedOutTooOften(c *calls.Call, err error) bool {
	call, is := errors.AsType[*invoker.Error](err)
	if !is || c.Spec.MaxAttempts == 0 || c.Spec.OnFailure != module.FailureDeadLetter || errors.Is(err, invoker.ErrNoRoom) {
		return false
	}
	timedOut := call.Kind == invoker.KindCallTimeout || call.Kind == invoker.KindReadTimeout
	return timedOut && call.Reach == invoker.ReachedAlways && f.dispatcher.TimedOut(&c.Call, call.Attempts)
}

// park makes the address of a failed call wait for a retry, with a backoff.
func (f *callFailures) park(c *calls.Call, err error, now time.Time) {
	attempts := c.Queue.Attempts() + 1
	wait := backoff.Jitter(backoffFor(attempts, c.Task.FailingAddresses(), err), 1, 1.25)
	var call *invoker.Error
	if errors.As(err, &call) { // attemptFailed has entered the attempts in the book already.
		f.book.Postponed(c.Target, now.Add(wait))
	} else {
		f.book.Failed(c.Target, c.Task.Partition, attempt(err, now, now.Add(wait)))
	}
	level, suppressed := f.lines.level(c.Target.Type, err, now)
	if f.log.Enabled(c.Context, level) {
		f.log.Log(c.Context, level, "call failed, address is parked", "address", c.Target.String(), "inputs", c.Messages(), "attempts", attempts,
			"retry_in", wait.Round(time.Millisecond).String(), "error", err, "hidden_before", suppressed)
	}
	if attempts > 1 && smallerBatchMayHelp(err) { // A single failure may be chance.
		c.Narrow() // A batch that is too much for any call must not block its address for ever.
	}
	if attempts == 1 {
		f.recordFailure(c, recording.Failed, err, now)
	}
	c.Failed(now.Add(wait))
}

// attemptFailed enters a failed attempt in the book at once, because the loop learns of a failure only when the call has used up its attempts,
// maybe minutes later. w.running is set by then, since only the loop starts calls.
func (w *Worker) attemptFailed(a protocol.Address, err *invoker.Error, next time.Time) {
	w.book.Failed(a, router.Partition(a.ID, w.running.Load().plan.Partitions), attempt(err, time.Now(), next))
}

// forgetLateFailure removes the address of a dropped call from the book if it has no messages here. The call may have reported a failed attempt
// after another call or an operator had ended its messages, or after its partition had left. Nothing else would remove that entry.
func (w *runningWorker) forgetLateFailure(c *dispatch.Call) {
	if _, failing := w.book.Of(c.Target); !failing {
		return
	}
	if p := w.partitions[c.Task.Partition]; p == nil || p.task == nil || p.task.Status(c.Target).Messages == 0 {
		w.book.Ended(c.Target)
	}
}

// attempt converts the error of a call to an entry for the book of failing addresses.
func attempt(err error, now, next time.Time) failures.Attempt {
	a := failures.Attempt{At: now, Kind: reason(err), Error: err.Error(), Next: next}
	var call *invoker.Error
	if errors.As(err, &call) {
		a.Status = call.Status
	}
	return a
}

// isTooMany reports whether the endpoint refused a call because it gets too many.
func isTooMany(err error) (refused *invoker.Error, is bool) {
	is = errors.As(err, &refused) && refused.TooMany
	return refused, is
}

// tooMany gives the messages of a refused call back to their address, without counting a failed attempt. onFailure applies only if the address
// was refused for a whole call time-out while others were served: if all addresses are refused, no message is at fault.
func (f *callFailures) tooMany(c *calls.Call, err *invoker.Error, now time.Time) {
	if f.dispatcher.Endpoint(c.Target.Type) != c.Endpoint() { // A reload has replaced the endpoint, so nothing would wake an address there.
		c.Return()
		return
	}
	singledOut := f.dispatcher.Refused(&c.Call, now)
	f.logRefusals(&c.Call, err, now)
	if c.Spec.OnFailure != module.FailureRetry && singledOut >= c.Spec.Transport.Call {
		f.dispatcher.Admitted(&c.Call)
		f.giveUp(c, c.Spec.OnFailure, err, now)
		return
	}
	c.Rest()
	f.dispatcher.Postpone(&c.Call, now, err.RetryAfter)
}

const (
	// refusedFor is how long an endpoint must refuse calls before the first warning, and refusalsLogEvery is the time between warnings.
	refusedFor       = 3 * time.Second
	refusalsLogEvery = time.Minute
)

func (f *callFailures) logRefusals(c *dispatch.Call, err *invoker.Error, now time.Time) {
	e := c.Endpoint()
	if now.Sub(e.Refusals.Since) < refusedFor || now.Sub(e.Refusals.Logged) < refusalsLogEvery {
		return
	}
	e.Refusals.Logged = now
	f.log.Warn("endpoint refuses calls because there are too many: refused addresses wait, and any others are called as fast as it accepts them",
		"endpoint", e.Name(), "function", c.Target.Type.String(), "status", err.Status,
		"refused_addresses", e.Refused(), "error", err, "metric", "statefun_invoker_refused_calls_total")
}

// isDown reports whether a call ended because its endpoint's circuit is open, which is not the fault of its address.
func isDown(err error) bool {
	var call *invoker.Error
	return errors.As(err, &call) && call.Down
}

// isTooLarge reports whether the function refused a request because of its size.
func isTooLarge(err error) bool { return errors.Is(err, invoker.ErrTooLarge) }

// backoffFor returns how long an address waits after that many failed attempts, in a partition with that many parked addresses.
func backoffFor(attempts, parked int, err error) time.Duration {
	wait := backoff.After(attempts, firstBackoff, maxBackoff)
	if isFixable(err) || reachOf(err) == invoker.ReachedNever {
		wait = min(wait, max(fixableBackoff, fixableShare*time.Duration(parked)))
	}
	return max(wait, min(retryShare*time.Duration(parked), maxBackoff))
}

// isFixable reports whether an egress refused a record that it may accept later.
func isFixable(err error) bool {
	var why *egress.Refusal
	return errors.As(err, &why) && why.Fixable()
}

// isAnswerTooLarge reports whether an answer exceeded the endpoint's size limit.
func isAnswerTooLarge(err error) bool {
	var call *invoker.Error
	return errors.As(err, &call) && call.Kind == invoker.KindAnswerTooLarge
}

// mayBeOneMessage reports whether one message of the batch may have caused a failure. If the endpoint as a whole has failed, each smaller batch
// would only use up the attempts again. A connection that is still dropped at the last attempt counts: that happens when a message crashes the
// function's process, and when some servers refuse a large body. A server that is down accepts no connection at all.
func mayBeOneMessage(err error) bool {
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

// smallerBatchMayHelp reports whether a call with fewer messages may succeed: the function was reached, and may have been given more than it can
// process within the time-out.
func smallerBatchMayHelp(err error) bool {
	var call *invoker.Error
	if mayBeOneMessage(err) || !errors.As(err, &call) {
		return mayBeOneMessage(err)
	}
	switch call.Kind {
	case invoker.KindWriteTimeout, invoker.KindReadTimeout, invoker.KindCallTimeout:
		return true
	}
	return false
}

// mismatched dead-letters an egress record that does not fit its schema, in the same transaction as the rest of the answer.
func (f *callFailures) mismatched(c *calls.Call, m calls.Mismatch, now time.Time) {
	if level, suppressed := f.lines.level(c.Target.Type, m.Why, now); f.log.Enabled(c.Context, level) {
		f.log.Log(c.Context, level, "output record does not fit its schema and is dead-lettered", "address", c.Target.String(), "egress", m.Egress,
			"error", m.Why, "hidden_before", suppressed)
	}
	f.deadLetters.addMessage(c.Task.Partition, c.Target.Type, f.deadLetters.OfMismatch(c.Target, m.Egress, m.Record, m.Why))
}

// giveUp skips or dead-letters the messages of a failed call, as the policy says.
func (f *callFailures) giveUp(c *calls.Call, policy string, err error, now time.Time) {
	f.log.Error("call failed for good", "address", c.Target.String(), "inputs", c.Messages(), "policy", policy, "error", err)
	if policy == module.FailureSkip {
		f.progress.Skipped(c.Target.Type, c.Messages(), now)
	}
	f.drop(c, policy != module.FailureSkip, err, now)
}

// drop removes the messages of a failed call from their address, with or without dead letters.
func (f *callFailures) drop(c *calls.Call, deadLetter bool, err error, now time.Time) {
	was := f.book.Ended(c.Target)
	f.ended(control.EventGivenUp, was)
	f.recordFailure(c, recording.GivenUp, err, now)
	for _, d := range c.Drop() {
		c.Task.GiveUpWeb(&d.Envelope, now)
		if deadLetter {
			f.deadLetters.addMessage(c.Task.Partition, d.Target.Type, f.deadLetters.OfFailed(d, was, reason(err), err))
		}
	}
}

// A function answers with status 422 when a message is at fault, mostly because the function cannot decode it. What happens to the message
// depends on who can correct it. Producers and web clients are outside the application, so their message must not block its address. A message
// from a function or a timer is the application's own, and the next version of the application may be able to read it.

// asInvalid returns the invoker's error if the function has rejected a message as invalid, and nil for all other errors.
func asInvalid(err error) *invoker.Error {
	if call, is := errors.AsType[*invoker.Error](err); is && call.Kind == invoker.KindInvalidMessage {
		return call
	}
	return nil
}

// invalidMessage halves the batch until the invalid message is alone, and then handles that message according to its sender.
func (w *runningWorker) invalidMessage(c *calls.Call, err *invoker.Error) {
	traceFailed(c, err, w.now)
	w.dispatcher.Admitted(&c.Call)
	if c.Halve() { // The answer does not say which message is invalid.
		return
	}
	if origin := c.Origin(0); origin.Topic != "" {
		w.invalidRecord(c, origin, err)
		return
	}
	policy := c.Spec.OnFailure
	if request := task.WebCaller(c.Target, c.Invocations()[0]); request != nil {
		if policy == module.FailureRetry {
			policy = module.FailureDeadLetter
		}
		if c.Task.RefuseWeb(*request, err.Reason, w.now) {
			if w.web.Awaited(*request) { // Only a client that still waits learns the reason. One that got 202 may never ask again, so it needs a dead letter.
				policy = module.FailureSkip
			}
			w.log.Debug("invalid message of a web client", "address", c.Target.String(), "error", err)
			w.failures.drop(c, policy != module.FailureSkip, err, w.now)
			return
		}
	}
	switch stream := (failures.Stream{Function: c.Target.Type}); {
	case policy == module.FailureRetry:
		w.parkUnreported(c, err)
	case w.book.MayGiveUp(stream):
		w.failures.giveUp(c, policy, err, w.now)
	default:
		w.holdInvalid(c, err, stream)
	}
}

// invalidRecord handles an invalid message that came from an ingress record, as the topic's invalidRecordHandling says.
func (w *runningWorker) invalidRecord(c *calls.Call, origin task.Origin, err *invoker.Error) {
	handling, evenIfMost := w.sources.InvalidHandling(origin.Topic)
	stream := failures.Stream{Function: c.Target.Type, Topic: origin.Topic}
	if handling.Type != module.InvalidFail && !evenIfMost && !w.book.MayGiveUp(stream) {
		w.holdInvalid(c, err, stream)
		return
	}
	w.metrics.invalid.WithLabelValues(origin.Topic, err.Kind, handling.Type).Inc()
	w.log.Log(c.Context, handling.LogLevel, "invalid record", "topic", origin.Topic, "partition", origin.Partition, "offset", origin.Offset,
		"address", c.Target.String(), "reason", err.Kind, "error", err.Reason, "handling", handling.Type)
	if handling.Type != module.InvalidFail {
		w.failures.drop(c, handling.Type == module.InvalidDeadLetter, err, w.now)
		return
	}
	c.Return()
	w.shutdown.fail(fmt.Errorf("record %s partition %d offset %d is invalid for function %s: %s: "+
		"fix the producer or the function, or set invalidRecordHandling to skip or dead-letter",
		origin.Topic, origin.Partition, origin.Offset, c.Target.Type, err.Reason))
}

// parkUnreported parks an address and enters the attempt in the book. The invoker reports neither invalid messages nor misfits beside a canary,
// because most are settled at once, and their addresses never count as failing.
func (w *runningWorker) parkUnreported(c *calls.Call, err error) {
	w.book.Failed(c.Target, c.Task.Partition, attempt(err, w.now, time.Time{}))
	w.failures.park(c, err, w.now)
}

// holdInvalid parks an invalid message whose stream has no budget left to give it up. It warns once, when the stream begins to wait.
func (w *runningWorker) holdInvalid(c *calls.Call, err *invoker.Error, stream failures.Stream) {
	w.parkUnreported(c, err)
	if w.book.Hold(c.Target, stream) {
		what, advice := whyHeld(stream)
		w.log.Warn("most messages are invalid, so they wait", "what", what, "advice", advice)
	}
}

// accepted credits the messages of a successful call to their streams' budgets for invalid messages. Call it before the answer is applied.
func (w *runningWorker) accepted(c *task.Call) {
	if !w.book.HasBudgets() {
		return
	}
	for i := range c.Messages() {
		w.book.Accepted(failures.Stream{Function: c.Target.Type, Topic: c.Origin(i).Topic})
	}
}

// mostlyInvalid returns a hindrance for each stream whose invalid messages wait. It quotes no error, because every role can see hindrances and
// an error may contain a value. The list of failing addresses has the errors.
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
	// failureLogged is the time between two warnings about one kind of failure of one function. Thousands of addresses may fail for the same
	// reason, each again and again.
	failureLogged = time.Minute

	// mostFailures bounds the size of a failureLog, because the names of functions and topics come from messages.
	mostFailures = 1024
)

// failureLog limits the rate of warnings about failed calls; the failures in between are logged at debug level. Only the loop touches it.
type failureLog map[failureKind]*failureLine

// failureKind identifies the failures that share one warning.
type failureKind struct {
	function   protocol.TypeName
	why, topic string
}

type failureLine struct {
	logged     lograte.Limiter
	suppressed int // failures since the last warning
}

// level returns the log level for a failure and, for a warning, how many were suppressed since the last one.
func (l failureLog) level(fn protocol.TypeName, err error, now time.Time) (level slog.Level, suppressed int) {
	kind := failureKindOf(fn, err)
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

func failureKindOf(fn protocol.TypeName, err error) failureKind {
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
