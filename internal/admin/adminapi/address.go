package adminapi

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

// AddressInput is what every request about one address may have.
type AddressInput struct {
	ID string `query:"id" doc:"The id, in place of the one in the path: for an id that is empty, . or .., or that a client or a proxy changes in a path"`
}

// LimitInput is for lists without pages.
type LimitInput struct {
	AddressInput
	Limit int `query:"limit" doc:"Most rows in the answer" minimum:"1" maximum:"1000" default:"100"`
}

// StateInput names a state.
type StateInput struct {
	AddressInput
	State string `path:"state" minLength:"1" doc:"Name of the state"`
}

// StateListInput are the parameters of /state.
type StateListInput struct {
	AddressInput
	At time.Time `query:"at" doc:"The state at this time, from the recorded calls. The status is 409 if calls are missing that would tell"`
}

// StateList is the answer of /state.
type StateList struct {
	State []control.StateValue `json:"state" nullable:"false" doc:"With at: the values that are certain, without ETags"`
	Past  []control.PastState  `json:"past,omitempty" doc:"With at: how each value is known, and the states whose values are unknown or in doubt"`
}

// InputList is the answer of /inputs.
type InputList struct {
	Inputs []control.Input `json:"inputs" nullable:"false"`
	More   bool            `json:"more" doc:"Whether more wait than the answer has"`
}

// TimerList is the answer of /timers.
type TimerList struct {
	Timers []control.Timer `json:"timers" nullable:"false"`
	More   bool            `json:"more" doc:"Whether there are more than the answer has"`
}

// notDots matches all but . and .., which most clients take out of a path.
const notDots = `[^.]|\.\.\.`

const addressPath = "/addresses/{namespace}/{name}/{id}"

// ofAddress describes an operation on one address; its owner answers.
func (s *Server) ofAddress(op huma.Operation) huma.Operation {
	op.Middlewares = append(op.Middlewares, s.atOwner)
	return withAddress(op)
}

// withAddress describes the address in a path. An id may be empty or be a dot, but many clients change such a path, so the document does
// not allow it there.
func withAddress(op huma.Operation) huma.Operation {
	one := 1
	for _, p := range [][2]string{{"namespace", "Namespace of the function"}, {"name", "Name of the function"}, {"id", "Id of the address"}} {
		op.Parameters = append(op.Parameters, &huma.Param{Name: p[0], In: "path", Required: true,
			Description: p[1] + ", in percent-encoding: a / is written %2F", Schema: &huma.Schema{Type: huma.TypeString, MinLength: &one, Pattern: notDots}})
	}
	return op
}

func (s *Server) addAddress() {
	register := func(id, path, summary string) huma.Operation {
		return s.ofAddress(s.read(id, addressPath+path, summary, access.View))
	}
	huma.Register(s.api, register("getAddress", "", "What an address is doing, and why it fails"),
		func(ctx context.Context, _ *AddressInput) (*body[control.Address], error) {
			a, err := s.worker.Address(ctx, addressOf(ctx))
			if err != nil {
				return nil, problem(quoted(addressOf(ctx)), err)
			}
			return &body[control.Address]{a}, nil
		})
	huma.Register(s.api, register("listState", "/state", "The committed state of an address"), s.stateList)
	huma.Register(s.api, register("getState", "/state/{state}", "One committed value"), s.stateValue)
	huma.Register(s.api, register("listInputs", "/inputs", "The first messages that wait for an address"), s.inputs)
	huma.Register(s.api, register("listTimers", "/timers", "The delayed messages that an address has sent"), s.timers)
}

func (s *Server) stateList(ctx context.Context, in *StateListInput) (*body[StateList], error) {
	if senderOf(ctx).request.URL.Query().Has("at") { // the zero time is one too
		return s.stateAt(ctx, in.At)
	}
	all, err := s.worker.State(ctx, addressOf(ctx))
	if err != nil {
		return nil, problem("state of "+quoted(addressOf(ctx)), err)
	}
	shown := s.shownTo(ctx)
	answer := StateList{State: append([]control.StateValue{}, all...)}
	for i := range answer.State {
		s.show(shown, &answer.State[i])
	}
	return &body[StateList]{answer}, nil
}

// show takes away what the caller may not see of a state. An ETag may let somebody guess a short value.
func (s *Server) show(shown *shown, v *control.StateValue) {
	if v.IsMap() { // The head says nothing of the entries. Without a text, a client would show an empty value.
		v.Value, v.ETag = control.Value{Type: v.Value.Type, Text: "(a map)"}, ""
		return
	}
	if !shown.allowed || s.isMasked(v.Name) {
		v.Value.Bytes, v.Value.Text, v.ETag = nil, "", ""
		return
	}
	shown.add(&v.Value)
}

func (s *Server) isMasked(state string) bool { return workflow.IsMasked(s.masked, state) }

// stateAnswer is one value with the header for a later If-Match.
type stateAnswer struct {
	ETag string `header:"ETag"`
	Body control.StateValue
}

func (s *Server) stateValue(ctx context.Context, in *StateInput) (*stateAnswer, error) {
	v, err := s.findState(ctx, in.State)
	if err != nil {
		return nil, err
	}
	s.show(s.shownTo(ctx), &v)
	answer := &stateAnswer{Body: v}
	if v.ETag != "" {
		answer.ETag = `"` + v.ETag + `"`
	}
	return answer, nil
}

// findState returns one committed value, or a map that is declared and empty.
func (s *Server) findState(ctx context.Context, name string) (control.StateValue, error) {
	what := "state " + name + " of " + quoted(addressOf(ctx))
	all, err := s.worker.State(ctx, addressOf(ctx))
	if err != nil {
		return control.StateValue{}, problem(what, err)
	}
	i := slices.IndexFunc(all, func(v control.StateValue) bool { return v.Name == name })
	if i >= 0 {
		return all[i], nil
	}
	mapType, err := s.mapType(ctx, name)
	if errors.Is(err, control.ErrNotFound) {
		err = control.ErrNotFound // The caller has not asked for a map.
	}
	if err != nil {
		return control.StateValue{}, problem(what, err)
	}
	return control.StateValue{Name: name, Value: control.Value{Type: mapType}}, nil
}

// inputs asks for one more than the answer has, to tell whether there are more. So does timers.
func (s *Server) inputs(ctx context.Context, in *LimitInput) (*body[InputList], error) {
	all, err := s.worker.Inputs(ctx, addressOf(ctx), in.Limit+1)
	if err != nil {
		return nil, problem("inputs of "+quoted(addressOf(ctx)), err)
	}
	shown := s.shownTo(ctx)
	answer := InputList{append([]control.Input{}, all[:min(len(all), in.Limit)]...), len(all) > in.Limit}
	for i := range answer.Inputs {
		if shown.add(&answer.Inputs[i].Value); !shown.allowed {
			answer.Inputs[i].ETag = ""
		}
	}
	return &body[InputList]{answer}, nil
}

func (s *Server) timers(ctx context.Context, in *LimitInput) (*body[TimerList], error) {
	all, err := s.worker.Timers(ctx, addressOf(ctx), in.Limit+1)
	if err != nil {
		return nil, problem("delayed messages of "+quoted(addressOf(ctx)), err)
	}
	shown := s.shownTo(ctx)
	answer := TimerList{append([]control.Timer{}, all[:min(len(all), in.Limit)]...), len(all) > in.Limit}
	for i := range answer.Timers {
		shown.add(&answer.Timers[i].Value)
	}
	return &body[TimerList]{answer}, nil
}
