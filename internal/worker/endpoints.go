package worker

import (
	"fmt"
	"log/slog"
	"slices"
	"sync"

	"github.com/statefun-kafka/statefun-kafka/internal/login"
	"github.com/statefun-kafka/statefun-kafka/internal/oslimit"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/task/states"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/dispatch"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/failures"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/trials"
	"github.com/statefun-kafka/statefun-kafka/invoker"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/router"
)

// endpoints opens the callers of the module's endpoints, at the start and for a reload. It has what
// all of them share. Any goroutine may use it.
type endpoints struct {
	router    *router.Router
	shared    invoker.Shared
	logins    *login.Set // at functions and services
	streaming sync.Map   // an *invoker.Streaming for the module.Pattern of each endpoint
	functions invoker.Function
	book      *failures.Book
	log       *slog.Logger
}

// mostCalls returns how many concurrent calls the limit on open files allows, or 0 for no limit. Each call has a connection, so web clients
// could use up all file descriptors by sending to many addresses of a slow function.
func (es *endpoints) mostCalls(m *module.Module) int {
	files := oslimit.Files()
	if len(m.HTTPIngresses) == 0 {
		return 0
	}
	most := files / 4
	if most < m.Application.Limits.InFlight {
		es.log.Warn("the limit on open files allows fewer calls at once than limits.inFlight", "files", files, "calls", most, "remedy", "raise ulimit -n")
	}
	return most
}

// open returns a dispatcher with a caller for each endpoint of the module.
func (es *endpoints) open(m *module.Module, runs func(*task.Task) bool) (*dispatch.Dispatcher, error) {
	d := dispatch.New(dispatch.Config{
		Limits: m.Application.Limits, MostCalls: es.mostCalls(m), Answers: es.shared.Bodies, Serves: es.router.Endpoint, Runs: runs,
		Batches: es.router.Batch,
	})
	for i := range m.Endpoints {
		spec := &m.Endpoints[i]
		caller, separate, err := es.openCaller(spec)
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
func (es *endpoints) openCaller(e *module.Endpoint) (caller dispatch.Caller, separate func() dispatch.Caller, err error) {
	if e.Canary != nil {
		return trials.Open(e, es.sharedFor(e), es.book)
	}
	if e.Transport.Kind != module.TransportInProcess {
		remote, err := invoker.New(e, es.sharedFor(e))
		if err != nil {
			return nil, nil, fmt.Errorf("module %s: endpoint %s: %w", e.Position.File, e.Functions, err)
		}
		return remote, func() dispatch.Caller { return remote.Separate() }, nil
	}
	if es.functions == nil {
		return nil, nil, fmt.Errorf("module %s: endpoint %s: it is called in process, and the worker was given no functions: set Config.Functions",
			e.Position.File, e.Functions)
	}
	local := invoker.NewInProcess(e, es.functions, es.shared)
	return local, func() dispatch.Caller { return local.Separate() }, nil
}

// sharedFor returns what the caller of an endpoint is made of.
func (es *endpoints) sharedFor(e *module.Endpoint) invoker.Shared {
	shared := es.shared
	shared.Login = es.logins.OfEndpoint(e)
	shared.Streaming = es.streamingAt(e)
	return shared
}

// streamingAt returns what the callers and the steps of an endpoint know together; nil for no endpoint.
func (es *endpoints) streamingAt(e *module.Endpoint) *invoker.Streaming {
	if e == nil {
		return nil
	}
	s, _ := es.streaming.LoadOrStore(e.Functions, &invoker.Streaming{})
	return s.(*invoker.Streaming)
}

// declaredStates returns the states that the module declares for endpoints of protocol generation 2, whose answers cannot declare states.
func declaredStates(d *dispatch.Dispatcher) *states.Registry {
	registry := states.NewRegistry()
	for _, e := range d.Endpoints() {
		if spec := e.Spec(); spec.Generation == protocol.Generation2 {
			registry.Declare(protocol.TypeName(spec.Functions), spec.States)
		}
	}
	return registry
}

// expectFeatures prepares the tasks for what a module requires. After a restart, timers can be due
// before any answer has shown that the functions forget addresses.
func expectFeatures(declared *states.Registry, m *module.Module) {
	if slices.Contains(m.Requires, protocol.FeatureForget) {
		declared.ExpectForgetting()
	}
}

// Alive returns an error while the worker has a fault that only a restart of its process cures. Any goroutine may call it.
func (w *Worker) Alive() error { return w.given.Steps.Health() }
