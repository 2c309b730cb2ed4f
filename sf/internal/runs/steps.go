package runs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"
	"unicode/utf8"

	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/steps"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// A Step is a function that acts on the outside world. Each of its attempts is a request to the
// application's own server, because only requests wait for the commit.
type Step struct {
	steps.Step
	// In and Out are JSON. Out is nil for a function that returns only an error.
	In, Out             *Type
	IsMethod            bool // Its function gets a copy of the workflow's struct.
	Attempts            int
	Pause, LongestPause time.Duration
	Do                  func(ctx context.Context, in reflect.Value) (out reflect.Value, err error)
}

// A StepUse is a field with a step. Several workflows may have the same Step.
type StepUse struct {
	Owner *Workflow
	Step  *Step
}

// Field names the step for Undo.
func (use *StepUse) Field() *Field {
	if use.Owner == nil {
		return &Field{}
	}
	return &Field{use.Owner, use.Step.Name}
}

// longestShare is the worker's limit, in bytes.
const longestShare = 256

// Start begins a step. Attempts with the same share have one turn together.
func (s *Scope) Start(use *StepUse, share string, in reflect.Value) *Op {
	r, o := s.enterWith(use.Owner)
	if o.err != nil {
		return o
	}
	o.step, o.result, o.field = use.Step, use.Step.Out, use.Step.Name
	if r.lacksRoom(o) {
		return o
	}
	if len(share) > longestShare || !utf8.ValidString(share) {
		r.abort(fmt.Errorf("a share must be UTF-8 of up to %d bytes: use the id of the tenant", longestShare))
	}
	if o.step.IsMethod && r.changedField != nil {
		if field := r.changedField(); field != "" {
			r.abort(fmt.Errorf("the code has changed %s, which the step %s would not see in its own copy of the struct: "+
				"keep the value in a variable, and pass it to the step", field, o.step.Name))
		}
	}
	arguments := r.encoded("the value for the step "+o.step.Name, o.step.In, in)
	if len(arguments) > wire.ArgumentsBytes {
		const text = wire.ReasonStepFailed + "its value has %d bytes, and %d are allowed: store it elsewhere, and pass where it is"
		return r.refuse(o, &Error{reason: fmt.Sprintf(text, o.step.Name, 1, len(arguments), wire.ArgumentsBytes)})
	}
	o.send = func(ctx *statefun.Context) {
		if o.isTakenBack() {
			return
		}
		key, tag := r.j.key(o.entry), r.j.tag(o.entry)
		body := steps.Request{Step: o.step.Name, Key: key, Attempt: o.Failures + 1, Tag: tag, Arguments: arguments}
		request := statefun.RequestType.Of(statefun.Request{JSON: body, Key: key, Tag: tag, Share: share})
		if !s.isShielded && !s.undoes { // The worker withdraws the request if the run fails before the attempt begins.
			request = request.WithHeaders(statefun.Header{Key: wire.RunHeader, Value: fmt.Appendf(nil, "%s.%d", r.j.Run, r.j.Epoch)})
		}
		ctx.Egress(statefun.TypeName(o.step.Egress()), request)
	}
	return r.begin(o, kindRun+" "+o.step.Name, inputOf(arguments, in))
}

// WatchStruct tells the run how to find a field that its code has changed.
func (s *Scope) WatchStruct(changedField func() string) { s.run.changedField = changedField }

type keyOfStep struct{}

// Key returns the idempotency key in the context of an attempt, or "".
func Key(ctx context.Context) string {
	key, _ := ctx.Value(keyOfStep{}).(string)
	return key
}

func (s *Step) bind(request *steps.Request) (func(context.Context) steps.Report, error) {
	in, err := s.In.read(request.Arguments)
	return func(ctx context.Context) steps.Report {
		out, err := s.Do(context.WithValue(ctx, keyOfStep{}, request.Key), in)
		return s.reportOf(request, out, err)
	}, err
}

func (s *Step) reportOf(request *steps.Request, out reflect.Value, err error) steps.Report {
	busy, isBusy := errors.AsType[*statefun.BusyError](err)
	_, isFinal := errors.AsType[*Error](err)
	_, isInvalid := errors.AsType[*statefun.InvalidMessageError](err)
	switch {
	case isBusy:
		return steps.Busy(err.Error(), busy.After)
	case isFinal || isInvalid:
		return steps.Report{Error: err.Error(), Failure: flatten(err).pack("").Value, Final: true}
	case err != nil:
		return steps.Report{Error: cmp.Or(err.Error(), "an error without a text")}
	case s.Out == nil:
		return steps.Report{Value: []byte("null")}
	}
	value, err := s.Out.Encode(out)
	if err == nil && len(value) > wire.ResultBytes {
		err = fmt.Errorf("it has %d bytes, and %d are allowed: store it elsewhere, and return where it is", len(value), wire.ResultBytes)
	}
	if err != nil { // Each further attempt would be paid for in vain.
		reason := fmt.Sprintf(wire.ReasonStepFailed+"its result cannot be stored: %v", s.Name, request.Attempt, err)
		return steps.Report{Error: reason, Failure: (&Error{codes: errUnstored.codes, reason: reason}).pack("").Value, Final: true}
	}
	return steps.Report{Value: value}
}

// pauseAfter returns the time before the next attempt, which doubles with each failure.
func (s *Step) pauseAfter(failures int) time.Duration {
	pause := s.Pause
	for ; failures > 1 && pause < s.LongestPause; failures-- {
		pause = min(2*pause, s.LongestPause)
	}
	return pause
}
