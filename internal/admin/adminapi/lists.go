package adminapi

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

// WorkerList is the answer of /workers.
type WorkerList struct {
	Workers []control.Member `json:"workers" nullable:"false"`
	// Hindrances are those of all workers that answer, also of one that the group does not take.
	Hindrances []control.Hindrance `json:"hindrances,omitempty" doc:"Problems that workers have found by themselves; absent if there are none"`
	Notes      []control.Note      `json:"notes,omitempty" doc:"The notes of the workers; absent if there are none"`
	Holdups    control.Holdups     `json:"holdups,omitzero" required:"false" doc:"Long waits for earlier messages, and the addresses that may cause them; /status joins both"`
}

// PartitionList is the answer of /partitions.
type PartitionList struct {
	Partitions []control.Partition `json:"partitions" nullable:"false"`
	Missing    []Missing           `json:"missing" nullable:"false"`
}

// EndpointList is the answer of /endpoints.
type EndpointList struct {
	Endpoints []WorkerEndpoint `json:"endpoints" nullable:"false"`
	Missing   []Missing        `json:"missing" nullable:"false"`
}

// WorkerEndpoint is an endpoint as one worker sees it. Each worker has calls and a circuit of its own.
type WorkerEndpoint struct {
	Worker string `json:"worker"`
	control.Endpoint
}

// FunctionList is the answer of /functions.
type FunctionList struct {
	Functions []control.Function `json:"functions" nullable:"false"`
	Missing   []Missing          `json:"missing" nullable:"false"`
	Coverage
}

// body is an answer with a body and nothing else.
type body[T any] struct{ Body T }

// read describes a GET operation. Its id is that of the function in generated clients.
func (s *Server) read(id, path, summary string, role access.Role) huma.Operation {
	return huma.Operation{OperationID: id, Method: http.MethodGet, Path: path, Summary: summary,
		Description: "Needs the role " + role.String() + ".", Middlewares: huma.Middlewares{s.need(role), s.needValues}}
}

// need refuses callers without the role, before the parameters of the request are looked at.
func (s *Server) need(role access.Role) func(huma.Context, func(huma.Context)) {
	return func(ctx huma.Context, next func(huma.Context)) {
		from := senderOf(ctx.Context())
		if from.Role < role {
			_ = huma.WriteErr(s.api, ctx, http.StatusForbidden, "this needs the role "+role.String()+"; "+from.Name+" has the role "+from.Role.String())
			return
		}
		next(ctx)
	}
}

// needValues refuses parameters without a value, except those that are any text: ?dryRun must not be taken for false.
func (s *Server) needValues(ctx huma.Context, next func(huma.Context)) {
	url := ctx.URL()
	query := url.Query()
	for _, p := range ctx.Operation().Parameters {
		anyText := p.Schema.Type == huma.TypeString && p.Schema.Pattern == "" && p.Schema.Format == "" && p.Schema.Enum == nil
		if p.In == "query" && query.Has(p.Name) && query.Get(p.Name) == "" && !anyText {
			_ = huma.WriteErr(s.api, ctx, http.StatusUnprocessableEntity, "the parameter "+p.Name+" has no value: give it one or leave it out")
			return
		}
	}
	next(ctx)
}

func (s *Server) addLists() {
	huma.Register(s.api, s.read("getApplication", "/application", "The application as a whole", access.View),
		func(ctx context.Context, _ *struct{}) (*body[control.Application], error) {
			a, err := s.application(ctx)
			if err != nil {
				return nil, problem("describe the application", err)
			}
			return &body[control.Application]{a}, nil
		})
	huma.Register(s.api, s.read("listWorkers", "/workers", "The application's workers", access.View), s.listWorkers)
	huma.Register(s.api, s.read("listPartitions", "/partitions", "The application's partitions, as their owners see them", access.View), s.partitions)
	huma.Register(s.api, s.read("listEndpoints", "/endpoints", "The endpoints of the functions, as each worker sees them", access.View), s.endpoints)
	huma.Register(s.api, s.read("listFunctions", "/functions", "The functions, with their backlog and failures", access.View), s.functions)
	huma.Register(s.api, s.read("getBacklog", "/backlog", "How much waits to be processed", access.View), s.backlog)
}

// application describes the application as this worker runs it.
func (s *Server) application(ctx context.Context) (control.Application, error) {
	a, err := s.worker.Application(ctx)
	a.Version = s.version
	return a, err
}

// workers lists the workers, unless the brokers need too long to tell of them.
func (s *Server) workers(ctx context.Context) ([]control.Member, error) {
	all, err := s.group(ctx)
	if err != nil {
		return nil, problem("list the workers", err)
	}
	return all, nil
}

// listWorkers lists those that the group has, with what each tells of itself. Who does not answer is in the list all the same.
func (s *Server) listWorkers(ctx context.Context, _ *struct{}) (*body[WorkerList], error) {
	var all []control.Member
	if !senderOf(ctx).forwarded {
		var err error
		if all, err = s.workers(ctx); err != nil {
			return nil, err
		}
	}
	parts, _, err := ask(ctx, s, list(Prefix+"/workers").to(everybody), s.itself)
	if err != nil {
		return nil, err
	}
	if senderOf(ctx).forwarded {
		return &body[WorkerList]{parts[0].list}, nil
	}
	told, whole := map[string]control.Member{}, WorkerList{Workers: all}
	for _, p := range parts {
		whole.addFindings(&p.list)
		for _, m := range p.list.Workers {
			told[m.Name] = m
		}
	}
	for i := range all {
		all[i].Version, all[i].Standby = told[all[i].Name].Version, told[all[i].Name].Standby
	}
	return &body[WorkerList]{whole}, nil
}

// itself is what this worker tells of itself. It asks no broker, because the brokers may be what keeps the worker from its work.
func (s *Server) itself(ctx context.Context) (own WorkerList, err error) {
	own.Hindrances, err = s.worker.Hindrances(ctx)
	if err == nil {
		own.Notes, err = s.worker.Notes(ctx)
	}
	if err == nil {
		own.Holdups, err = s.worker.Holdups(ctx)
	}
	if err != nil {
		return own, err
	}
	standby, err := s.worker.Standby(ctx)
	own.Workers = []control.Member{{Name: s.worker.Name(), Self: true, Partitions: []int32{}, Version: s.version, Standby: standby}}
	return own, err
}

func (s *Server) partitions(ctx context.Context, _ *struct{}) (*body[PartitionList], error) {
	parts, missing, err := ask(ctx, s, list(Prefix+"/partitions"), s.ownPartitions)
	if err != nil {
		return nil, err
	}
	answer := PartitionList{[]control.Partition{}, missing}
	for _, p := range parts {
		answer.Partitions = append(answer.Partitions, p.list.Partitions...)
		answer.Missing = appendTold(answer.Missing, p.list.Missing)
	}
	slices.SortFunc(answer.Partitions, func(a, b control.Partition) int { return cmp.Compare(a.Partition, b.Partition) })
	return &body[PartitionList]{answer}, nil
}

func (s *Server) endpoints(ctx context.Context, _ *struct{}) (*body[EndpointList], error) {
	parts, missing, err := ask(ctx, s, list(Prefix+"/endpoints"), func(ctx context.Context) (own EndpointList, err error) {
		all, err := s.worker.Endpoints(ctx)
		for _, e := range all {
			own.Endpoints = append(own.Endpoints, WorkerEndpoint{Endpoint: e})
		}
		return own, err
	})
	if err != nil {
		return nil, err
	}
	answer := EndpointList{[]WorkerEndpoint{}, missing}
	for _, p := range parts {
		for _, e := range p.list.Endpoints {
			answer.Endpoints = append(answer.Endpoints, WorkerEndpoint{p.worker, e.Endpoint})
		}
	}
	slices.SortStableFunc(answer.Endpoints, func(a, b WorkerEndpoint) int {
		return cmp.Or(cmp.Compare(a.Functions, b.Functions), cmp.Compare(a.Worker, b.Worker))
	})
	return &body[EndpointList]{answer}, nil
}

func (s *Server) functions(ctx context.Context, _ *struct{}) (*body[FunctionList], error) {
	found, err := search(ctx, s, list(Prefix+"/functions"), func(ctx context.Context) (FunctionList, error) {
		all, err := s.worker.Functions(ctx)
		return FunctionList{Functions: all}, err
	})
	if err != nil {
		return nil, err
	}
	var all []control.Function
	for _, p := range found.parts {
		all = append(all, p.list.Functions...)
	}
	return &body[FunctionList]{FunctionList{mergeFunctions(all), found.missing, found.own}}, nil
}

// mergeFunctions adds up what the workers say of the same function.
func mergeFunctions(all []control.Function) []control.Function {
	merged := []control.Function{}
	places := map[string]int{}
	for _, f := range all {
		i, seen := places[f.Function]
		if !seen {
			places[f.Function] = len(merged)
			merged = append(merged, f)
			continue
		}
		m := &merged[i]
		m.Endpoint = cmp.Or(m.Endpoint, f.Endpoint)
		if len(m.Types) == 0 {
			m.Types = f.Types
		}
		m.WaitingInputs += f.WaitingInputs
		m.HeldMessages += f.HeldMessages
		m.WaitingAddresses += f.WaitingAddresses
		m.FailingAddresses += f.FailingAddresses
		m.WaitsAt = slices.Concat(m.WaitsAt, f.WaitsAt)
		m.CallsInFlight += f.CallsInFlight
		m.Paused = m.Paused || f.Paused
		m.OldestInput = earlier(m.OldestInput, f.OldestInput)
		m.OldestFailure = earlier(m.OldestFailure, f.OldestFailure)
		if m.LastFailure == nil || f.LastFailure != nil && f.LastFailure.Last.After(m.LastFailure.Last) {
			m.LastFailure = f.LastFailure
		}
	}
	slices.SortFunc(merged, func(a, b control.Function) int { return cmp.Compare(a.Function, b.Function) })
	return merged
}

// earlier is the earlier of two times, of which either may be missing.
func earlier(a, b *time.Time) *time.Time {
	if a == nil || b != nil && b.Before(*a) {
		return b
	}
	return a
}
