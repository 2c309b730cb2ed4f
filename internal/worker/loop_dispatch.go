package worker

import (
	"fmt"

	"github.com/statefun-kafka/statefun-kafka/internal/oslimit"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/calls"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/dispatch"
	"github.com/statefun-kafka/statefun-kafka/invoker"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// mostCalls is how many calls the files of the process allow; 0: there is no such limit. Each call has a connection, and web clients could
// take all files by sending to many addresses of a slow function.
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

// openEndpoints prepares to call the endpoints of the module.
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
				d.Endpoint(fn) // so that it keeps calls before its first message comes
			}
		}
	}
	return d, nil
}

// openCaller prepares to call an endpoint; separate gives further callers for it. Nothing is connected yet. Any goroutine may call it.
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

// declaredStates are those that the module has for functions whose answers do not declare them.
func declaredStates(d *dispatch.Dispatcher) *task.Registry {
	registry := task.NewRegistry()
	for _, e := range d.Endpoints() {
		if spec := e.Spec(); spec.Generation == protocol.Generation2 {
			registry.Declare(protocol.TypeName(spec.Functions), spec.States)
		}
	}
	return registry
}

// newCalls returns what makes the calls.
func (w *runningWorker) newCalls() *calls.Calls {
	topics := calls.NewTopics(w.peers.Cluster, w.senders.Catalog, w.CreateTopics)
	return calls.New(calls.Config{
		State: w.store.Get, Serves: w.router.Endpoint, Module: w.Module, Sizes: w.recordSize, Changelog: w.topics.Changelog, Catalog: w.senders.Catalog,
		Learn: topics.Learn, Registries: w.registries, Salt: &topics.Salt, Log: w.log, Tracer: w.Tracer, Bodies: w.callers.Bodies,
	}, w.background.done)
}

// awaitCalls waits until all calls have ended, whose contexts are done, but for functions in process only until the time for a
// clean stop is over. One that takes no notice is left to itself: its answer would be dropped in any case.
func (w *runningWorker) awaitCalls() {
	if !w.calls.Wait(w.end.began().Add(stopTimeout)) {
		w.log.Error("functions in process ignore the end of their context: the worker does not wait for them, and drops their answers", "after", stopTimeout.String())
	}
}

// ready takes an address that a task has made ready.
func (w *runningWorker) ready(m *task.Queue) {
	if w.dispatcher.Ready(m) {
		w.log.Warn("no endpoint of this worker's module serves a function: its inputs are kept until the partition is with a worker whose module does",
			"function", m.Target.Type.String(), "first_address", m.Target.String(), "metric", "statefun_worker_unserved_addresses")
	}
}

// dispatch makes calls for as long as there are ready addresses and nothing stands in their way.
func (w *runningWorker) dispatch() {
	if w.end.stopping() {
		return
	}
	if err := w.dispatcher.NextCalls(w.epoch.ctx, w.now, w.makeCall); err != nil {
		w.end.fail(err)
	}
}

// makeCall sends a call on its way; its answer comes through w.calls.Answers.
func (w *runningWorker) makeCall(c *dispatch.Call) {
	w.metrics.called(c)
	w.calls.Make(c)
}
