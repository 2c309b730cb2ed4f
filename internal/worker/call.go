package worker

import (
	"errors"
	"fmt"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/oslimit"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/traces"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/calls"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/dispatch"
	"github.com/statefun-kafka/statefun-kafka/invoker"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// mostCalls returns how many concurrent calls the limit on open files allows, or 0 for no limit. Each call has a connection, so web clients
// could use up all file descriptors by sending to many addresses of a slow function.
func (w *Worker) mostCalls() int {
	m, files := w.given.Module, oslimit.Files()
	if len(m.HTTPIngresses) == 0 {
		return 0
	}
	most := files / 4
	if most < m.Application.Limits.InFlight {
		w.log.Warn("the limit on open files allows fewer calls at once than limits.inFlight", "files", files, "calls", most, "remedy", "raise ulimit -n")
	}
	return most
}

// openEndpoints returns a dispatcher with a caller for each endpoint of the module.
func (w *Worker) openEndpoints() (*dispatch.Dispatcher, error) {
	m := w.given.Module
	d := dispatch.New(dispatch.Config{
		Limits: m.Application.Limits, MostCalls: w.mostCalls(), Answers: w.callers.Bodies, Serves: w.router.Endpoint, Runs: w.partitions.runs,
	})
	for i := range m.Endpoints {
		spec := &m.Endpoints[i]
		caller, separate, err := w.openCaller(spec)
		if err != nil {
			return nil, err
		}
		d.Add(spec, caller, separate)
	}
	for i := range m.Ingresses {
		for _, topic := range m.Ingresses[i].Topics {
			for _, fn := range topic.Targets {
				d.Endpoint(fn) // This registers the function, so that calls are reserved for it before its first message comes.
			}
		}
	}
	return d, nil
}

// openCaller returns a caller for an endpoint, and a factory of more callers with their own circuits. It opens no connection. Any goroutine may call it.
func (w *Worker) openCaller(e *module.Endpoint) (caller dispatch.Caller, separate func() dispatch.Caller, err error) {
	if e.Canary != nil {
		return w.openWithCanary(e)
	}
	if e.Transport.Kind != module.TransportInProcess {
		remote, err := invoker.New(e, w.callers)
		if err != nil {
			return nil, nil, fmt.Errorf("module %s: endpoint %s: %w", e.Position.File, e.Functions, err)
		}
		return remote, func() dispatch.Caller { return remote.Separate() }, nil
	}
	if w.given.Functions == nil {
		return nil, nil, fmt.Errorf("module %s: endpoint %s: it is called in process, and the worker was given no functions: set Config.Functions",
			e.Position.File, e.Functions)
	}
	local := invoker.NewInProcess(e, w.given.Functions, w.callers)
	return local, func() dispatch.Caller { return local.Separate() }, nil
}

// declaredStates returns the states that the module declares for endpoints of protocol generation 2, whose answers cannot declare states.
func declaredStates(d *dispatch.Dispatcher) *task.Registry {
	registry := task.NewRegistry()
	for _, e := range d.Endpoints() {
		if spec := e.Spec(); spec.Generation == protocol.Generation2 {
			registry.Declare(protocol.TypeName(spec.Functions), spec.States)
		}
	}
	return registry
}

func (w *runningWorker) newCalls() *calls.Calls {
	topics := calls.NewTopics(w.group.Cluster, w.senders.Catalog, w.config.CreateTopics)
	return calls.New(calls.Config{
		State: w.store.Get, Serves: w.router.Endpoint, Module: w.config.Module, Sizes: w.recordSize, Changelog: w.topics.Changelog, Catalog: w.senders.Catalog,
		Learn: topics.Learn, Registries: w.registries, Salt: &topics.Salt, Log: w.log, Tracer: w.config.Tracer, Bodies: w.callers.Bodies,
	}, w.background.done)
}

// awaitCalls waits until all calls have ended; their contexts must be done. An in-process function that ignores its context is left running once
// stopTimeout has passed, because its answer would be dropped anyway.
func (w *runningWorker) awaitCalls() {
	if !w.calls.Wait(w.shutdown.began().Add(stopTimeout)) {
		w.log.Error("functions in process ignore the end of their context: the worker does not wait for them, and drops their answers", "after", stopTimeout.String())
	}
}

// addressReady hands an address that has become ready to the dispatcher, and warns if no endpoint serves its function.
func (w *runningWorker) addressReady(m *task.Queue) {
	if w.dispatcher.Ready(m) {
		w.log.Warn("no endpoint of this worker's module serves a function: its inputs are kept until the partition is with a worker whose module does",
			"function", m.Target.Type.String(), "first_address", m.Target.String(), "metric", "statefun_worker_unserved_addresses")
	}
}

// dispatch calls ready addresses until none is left or a limit is reached.
func (w *runningWorker) dispatch() {
	if w.shutdown.stopping() {
		return
	}
	if err := w.dispatcher.NextCalls(w.epoch.ctx, w.now, w.makeCall); err != nil {
		w.shutdown.fail(err)
	}
}

// makeCall starts a call. The answer arrives on w.calls.Answers.
func (w *runningWorker) makeCall(c *dispatch.Call) {
	w.metrics.called(c)
	w.calls.Make(c)
}

const (
	// answersAtOnce bounds the answers that the loop applies before it turns to its other work.
	answersAtOnce = 64

	// maxRoundsWithoutNewStates is how often a function may ask for states that it was sent already.
	maxRoundsWithoutNewStates = 3
	// maxRounds is how often a function may answer one batch with a request for states.
	maxRounds = 100
)

// applyAnswers applies up to answersAtOnce answers, while the next transaction has room.
func (w *runningWorker) applyAnswers(in *calls.Inbox) {
	for range answersAtOnce {
		a := in.Next()
		if a == nil {
			return
		}
		w.now = time.Now() // The delay of a delayed message counts from here.
		w.answered(a)
	}
}

// answered handles the result of a call. If the call's task no longer runs, or the call was abandoned, the answer is dropped with all its
// effects: another call with the same messages has been or will be made.
func (w *runningWorker) answered(a *calls.Answer) {
	c := a.Call
	if w.calls.CheckLarge(a) {
		return // The answer returns to the loop once its compressed size is known.
	}
	w.dispatcher.End(c, w.now)
	w.dispatcher.Answers.Applied(a.Size)
	w.metrics.answered(a)
	if !w.partitions.runs(c.Task) || !c.Task.Current(c.Call) || w.shutdown.stopping() {
		w.dispatcher.Idle(c.Endpoint(), c.Queue)
		w.forgetLateFailure(c)
		traceFailed(a, errDropped, w.now)
		return
	}
	if trial := c.Endpoint().Trial(); trial != nil && w.trialAnswered(a, trial) {
		return
	}
	switch invalid := asInvalid(a.Err); {
	case invalid != nil && a.Context.Err() == nil:
		w.invalidMessage(a, invalid)
	case errors.Is(a.Err, calls.ErrState): // The disk has failed, not the function, so onFailure must not drop the message.
		w.shutdown.fail(fmt.Errorf("state folder %s: %w", w.config.StateDir, a.Err))
	case a.Err != nil:
		w.failures.failed(a, a.Err, w.now)
	case a.Asks:
		w.resend(a)
	default:
		w.dispatcher.Answered(c, w.now) // The call has occupied its slot until now.
		w.apply(w.partitions[c.Task.Partition], a)
	}
}

// apply checks the effects of an answer and adds them to the next transaction, all in one step of the loop.
func (w *runningWorker) apply(p *partition, a *calls.Answer) {
	c := a.Call
	if err := c.Task.Check(c.Call, &a.Effects); err != nil {
		err = fmt.Errorf("%w: %w", calls.ErrRefused, err)
		if calls.Doubt(c, err) {
			w.makeCall(w.dispatcher.Resend(w.epoch.ctx, c, w.now))
			return
		}
		w.failures.failed(a, err, w.now)
		return
	}
	if a.Bulky {
		w.next.bulk.bytes += a.Size
	}
	if a.BeginsChains {
		w.next.begun += len(a.Effects.Messages)
	}
	if w.recorder.Wants(c.Target, recording.Answered) {
		head := recording.Head{Outcome: recording.Answered, Generation: c.Spec.Generation, Time: w.now, Took: a.Ended.Sub(c.Started)}
		w.recorder.Add(c.Task, c.Call, head, a.Body)
	}
	since := c.Since()
	w.accepted(c.Call)
	if err := c.Task.Apply(c.Call, &a.Effects, w.now); err != nil {
		w.shutdown.fail(err)
		return
	}
	w.traceApplied(a)
	w.failingEnded(control.EventRecovered, w.book.Ended(a.Target))
	w.failures.progress.Answered(a.Target.Type, w.now.Sub(c.Started), w.now)
	w.metrics.flows.answered(a)
	sender := w.metrics.function(a.Target.Type)
	w.next.latencies = append(w.next.latencies, latency{sender.latency, since})
	for _, e := range a.Effects.Messages {
		if w.messages.Send(p.id, e, w.now) {
			sender.sentThroughMailbox.Inc()
		} else {
			sender.sentLocal.Inc()
		}
	}
	sender.egress.Add(float64(len(a.Records) + len(a.Outbox)))
	for _, r := range a.Records {
		w.next.addRecord(r)
	}
	for _, entry := range a.Outbox {
		p.outbox.Put(w.now, a.Target.ID, entry.Target, entry.Payload)
	}
	for _, m := range a.Mismatches {
		w.failures.mismatched(a, m, w.now)
	}
}

var errKeepsAsking = errors.New("the function keeps asking for states that it was sent")

// keepsAsking reports whether a function has asked for states too often. asked counts its earlier requests, and news the new states in this one.
func keepsAsking(asked, news int) bool {
	return asked >= maxRounds || news == 0 && asked >= maxRoundsWithoutNewStates
}

// resend registers the states that a function asks for and sends the same messages once more.
func (w *runningWorker) resend(a *calls.Answer) {
	c := a.Call
	register := w.states.Register
	if a.Renews {
		register = w.states.Renew
	}
	news, err := register(c.Target.Type, a.Missing)
	if keepsAsking(c.Rounds, news) {
		err = errKeepsAsking
	}
	if err != nil {
		w.failures.failed(a, fmt.Errorf("%w: %w", calls.ErrRefused, err), w.now)
		return
	}
	c.Task.Again(c.Call)
	w.makeCall(w.dispatcher.Resend(w.epoch.ctx, c, w.now))
}

// errDropped ends the trace of a call whose answer is no longer wanted.
var errDropped = errors.New("the answer came after the partition had moved, or after an abort: its messages are sent to the function again")

// traceFailed ends the span of a failed call, if the call is traced.
func traceFailed(a *calls.Answer, err error, now time.Time) {
	switch {
	case a.Trace == nil:
	case errors.Is(err, errDropped):
		a.Trace.End(now, &traces.Failure{Kind: "dropped", Cause: err})
	default:
		a.Trace.End(now, &traces.Failure{Kind: reason(err), Cause: err})
	}
}

// traceApplied ends the span of an applied call, and keeps it for the transaction's span to link to.
func (w *runningWorker) traceApplied(a *calls.Answer) {
	if a.Trace != nil {
		w.next.traced.Add(a.Trace.Recorded())
		a.Trace.End(w.now, nil)
	}
}

// traceCommit traces a transaction that has ended, if it has effects of traced calls.
func (w *runningWorker) traceCommit(tx *cutTransaction, err error) {
	if w.config.Tracer == nil {
		return
	}
	c := traces.Commit{Calls: tx.traced, ID: tx.ID, Effects: tx.effectCount, Began: tx.CutAt, Ended: w.now}
	if err != nil {
		c.Failure = &traces.Failure{Kind: "aborted", Cause: err}
	}
	w.config.Tracer.Commit(c)
}
