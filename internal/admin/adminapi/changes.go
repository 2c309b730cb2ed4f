package adminapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

// ChangeInput is what every change may have.
type ChangeInput struct {
	AddressInput
	DryRun  bool `query:"dryRun" doc:"Check everything and change nothing"`
	Abandon bool `query:"abandon" doc:"Abandon a running call: its answer is dropped, and its messages are sent again. Otherwise the change waits for the call"`
}

// MatchInput makes the change of a state depend on what the caller has seen.
type MatchInput struct {
	ChangeInput
	State   string `path:"state" minLength:"1" doc:"Name of the state"`
	IfMatch string `header:"If-Match" doc:"ETag that the value must have, or * for any value that exists"`
}

// SetStateInput is a new value of a state.
type SetStateInput struct {
	MatchInput
	AddInput
	Body NewValue
}

// AddInput keeps a write from replacing a value. It is in the query, because a worker that does not know it refuses it there, and would
// pass over a header.
type AddInput struct {
	New bool `query:"new" doc:"Write only if there is no such value yet"`
}

// or returns the condition of a write that has this ETag as If-Match.
func (in AddInput) or(match string) (string, error) {
	switch {
	case !in.New:
		return match, nil
	case match != "":
		return "", huma.Error422UnprocessableEntity("a new value has no ETag: leave out either new or If-Match")
	}
	return control.Absent, nil
}

// SendInput is a message.
type SendInput struct {
	ChangeInput
	Body Message
}

// CancelInput names a delayed message.
type CancelInput struct {
	ChangeInput
	Token string `path:"token" minLength:"1" doc:"Its cancellation token"`
}

// change describes a path below that of an address which changes it. The owner of the address answers.
func (s *Server) change(id, method, path, summary string) huma.Operation {
	op := s.read(id, addressPath+path, summary, access.Operate)
	op.Method, op.MaxBodyBytes, op.BodyReadTimeout = method, maxBody+1, -1 // the body is in memory already
	return s.ofAddress(op)
}

func (s *Server) addChanges() {
	huma.Register(s.api, s.change("setState", http.MethodPut, "/state/{state}", "Write one value of the state"), s.setState)
	huma.Register(s.api, s.change("deleteState", http.MethodDelete, "/state/{state}", "Delete one value of the state, or a whole map"),
		func(ctx context.Context, in *MatchInput) (*body[control.Committed], error) {
			match, err := s.match(in)
			if err != nil {
				return nil, err
			}
			return s.makeChange(ctx, in.ChangeInput, control.Change{Action: control.ActionDeleteState, State: in.State, Match: match})
		})
	huma.Register(s.api, s.change("skip", http.MethodPost, "/skip", "Skip the first waiting message; it goes to the dead-letter topic"), s.skip)
	huma.Register(s.api, s.change("send", http.MethodPost, "/send", "Send a message to the address"), s.send)
	huma.Register(s.api, s.change("cancelTimer", http.MethodDelete, "/timers/{token}", "Delete a delayed message"),
		func(ctx context.Context, in *CancelInput) (*body[control.Committed], error) {
			return s.makeChange(ctx, in.ChangeInput, control.Change{Action: control.ActionCancelTimer, Token: in.Token})
		})
	for _, simple := range []struct {
		action  control.Action
		summary string
	}{
		{control.ActionForget, "Delete all states, and the delayed messages that the address has sent to itself"},
		{control.ActionRetry, "Call a failing address now"},
		{control.ActionPause, "Keep the messages without calling the function"},
		{control.ActionResume, "Call the function again"},
	} {
		huma.Register(s.api, s.change(string(simple.action), http.MethodPost, "/"+string(simple.action), simple.summary),
			func(ctx context.Context, in *ChangeInput) (*body[control.Committed], error) {
				return s.makeChange(ctx, *in, control.Change{Action: simple.action})
			})
	}
}

// SkipInput makes the skip of a message depend on what the caller has seen.
type SkipInput struct {
	ChangeInput
	IfMatch string `header:"If-Match" doc:"ETag that the first message must have, or * for any"`
}

func (s *Server) skip(ctx context.Context, in *SkipInput) (*body[control.Committed], error) {
	match, err := readTag(in.IfMatch)
	if err != nil {
		return nil, err
	}
	return s.makeChange(ctx, in.ChangeInput, control.Change{Action: control.ActionSkip, Match: match})
}

// setState needs the type of a value to read its text. If the body has none, it is that of the value that exists.
func (s *Server) setState(ctx context.Context, in *SetStateInput) (*body[control.Committed], error) {
	match, err := s.match(&in.MatchInput)
	if err == nil {
		match, err = in.or(match)
	}
	if err != nil {
		return nil, err
	}
	if in.Body.Type == "" && in.Body.Text != nil {
		known, err := s.findState(ctx, in.State)
		if missing, ok := errors.AsType[huma.StatusError](err); ok && missing.GetStatus() == http.StatusNotFound {
			return nil, huma.Error422UnprocessableEntity("there is no state " + in.State + " yet: the body needs its type too")
		}
		if err != nil {
			return nil, err
		}
		in.Body.Type = known.Value.Type
	}
	value, err := s.encodeState(&in.Body)
	if err != nil {
		return nil, err
	}
	return s.makeChange(ctx, in.ChangeInput, control.Change{Action: control.ActionSetState, State: in.State, Type: in.Body.Type, Value: value, Match: match})
}

// encodeState is encode for a state or an entry. Unlike a message, a stored value that cannot be read
// fails every call that needs it. Bytes stay unchecked, so that any value can be put back as it was.
func (s *Server) encodeState(v *NewValue) ([]byte, error) {
	value, err := s.encode(v)
	if err != nil || v.Text == nil {
		return value, err
	}
	if err := values.CheckJSON(v.Type, *v.Text); err != nil {
		return nil, huma.Error422UnprocessableEntity(err.Error())
	}
	return value, nil
}

func (s *Server) send(ctx context.Context, in *SendInput) (*body[control.Committed], error) {
	message := NewValue(in.Body)
	value, err := s.encode(&message)
	if err != nil {
		return nil, err
	}
	done, err := s.makeChange(ctx, in.ChangeInput, control.Change{Action: control.ActionSend, Type: in.Body.Type, Value: value})
	if err == nil && done.Body.Retry != nil && (s.isMasked("history") || s.isMasked(workflow.HistoryType)) {
		done.Body.Retry = &workflow.RetryPreview{Unknown: "the steps of the run are masked"}
	}
	return done, err
}

// match reads If-Match. With ETags of a masked state a caller could try out values until one matches.
func (s *Server) match(in *MatchInput) (string, error) {
	if in.IfMatch == "" || in.IfMatch == "*" {
		return in.IfMatch, nil
	}
	if s.isMasked(in.State) {
		return "", huma.Error422UnprocessableEntity("state " + in.State + " is masked and has no ETag: leave If-Match out, or send *")
	}
	return readTag(in.IfMatch)
}

// readTag takes the quotes off an ETag.
func readTag(header string) (string, error) {
	if header == "" || header == "*" {
		return header, nil
	}
	tag := strings.TrimSuffix(strings.TrimPrefix(header, `"`), `"`)
	if tag == "" || strings.Contains(tag, `"`) {
		return "", huma.Error422UnprocessableEntity("If-Match " + header + ": want one ETag in quotes, or *")
	}
	return tag, nil
}

// makeChange lets this worker make a change of the address that ctx has, which it owns, and returns once Kafka has committed it. The address
// may have a call in flight: the change waits for that, up to changeTime.
func (s *Server) makeChange(ctx context.Context, in ChangeInput, c control.Change) (*body[control.Committed], error) {
	form, err := formOf(ctx)
	if err != nil {
		return nil, err
	}
	from := senderOf(ctx)
	c.DryRun, c.Abandon, c.Form, c.Caller, c.From = in.DryRun, in.Abandon, form, from.Name, from.address
	limited, cancel := context.WithTimeout(ctx, changeTime)
	defer cancel()
	done, err := s.worker.Change(limited, addressOf(ctx), c)
	what := fmt.Sprintf("%s %s", c.Action, quoted(addressOf(ctx)))
	switch {
	case err == nil:
		return &body[control.Committed]{done}, nil
	case c.State == "":
		return nil, conflict(what, err)
	}
	return nil, problem(what, err)
}
