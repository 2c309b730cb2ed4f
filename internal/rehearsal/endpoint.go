package rehearsal

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/wording/failedcall"
	"github.com/statefun-kafka/statefun-kafka/invoker"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// ErrUnreachable says that no function answers at a URL. That is no difference: nothing is known of the function then.
var ErrUnreachable = errors.New("the function cannot be reached")

const (
	// mostRounds bounds how often a function may ask for more states in one call.
	mostRounds = 100
	// mostStrange is after how many failures a server is given up that has shown no sign of a function.
	mostStrange = 16
	// firstPause is doubled after each attempt that the server did not take.
	firstPause = 20 * time.Millisecond
)

// An endpoint is one version of the functions. It is safe for concurrent use.
type endpoint struct {
	caller   *invoker.Caller
	patience time.Duration // with a server that takes no calls

	breaks breaks

	mu       sync.Mutex
	declared map[protocol.TypeName][]protocol.StateSpec
	reached  bool  // something has come that a function sends: an answer, or status 500
	strange  int   // other failures
	last     error // of those
}

func newEndpoint(url string, o *Options) (*endpoint, error) {
	e := &module.Endpoint{
		Functions: module.Pattern{Namespace: "rehearsal", Name: "*"}, URLPathTemplate: url,
		Transport: module.Transport{Kind: module.TransportAsync, Call: o.Timeout, Connect: min(o.Timeout, 10*time.Second), PoolSize: o.Concurrency},
	}
	caller, err := invoker.New(e, invoker.Shared{TLS: o.TLS, Dial: o.Dial, Login: o.Login})
	if err != nil {
		for errors.Unwrap(err) != nil { // what is around the cause speaks of a module
			err = errors.Unwrap(err)
		}
		return nil, fmt.Errorf("%q: %w", e.Shown(), err)
	}
	return &endpoint{caller: caller, patience: o.Timeout, declared: map[protocol.TypeName][]protocol.StateSpec{}}, nil
}

// call makes a call as a worker would that has just started: the first request has no states, so the SDK says what it declares before it
// runs the function. A failure of the function is a result. An error ends the rehearsal.
func (e *endpoint) call(ctx context.Context, c *recording.Call) (*result, error) {
	var asked []protocol.StateSpec
	for range mostRounds {
		states, retyped := e.states(c, asked)
		if retyped != nil {
			return &result{failures: retyped}, nil
		}
		invocations := c.Invocations()
		if slices.ContainsFunc(invocations, isOfBatch) {
			states = append(slices.Clip(states), protocol.StateValue{Name: protocol.RehearsalState})
		}
		request, err := c.Generation.AppendRequest(nil, c.Target, states, invocations)
		if err != nil {
			return nil, err
		}
		r, err := e.exchange(ctx, c, request)
		if err != nil || !r.answer.Incomplete || r.wantsEntries() {
			return r, err
		}
		e.declare(c.Target.Type, r.answer.Missing)
		asked = append(asked, r.answer.Missing...)
	}
	return failure(refused, "the function asks for states again and again"), nil
}

// isOfBatch tells the records that an SDK would write to a database by itself.
func isOfBatch(invocation []byte) bool {
	_, argument, _ := protocol.ParseInvocation(invocation)
	return protocol.MetadataValue(argument, protocol.SourceKey) != nil
}

// states are those that the function declares, with their recorded values. A value of another type is not sent, as by a worker.
func (e *endpoint) states(c *recording.Call, asked []protocol.StateSpec) (states []protocol.StateValue, retyped []finding) {
	if c.Generation == protocol.Generation2 { // its module declares them
		return c.States, nil
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, spec := range e.declared[c.Target.Type] {
		s, stored := stateFor(&spec, c.States)
		if stored != "" && spec.Refuses(stored) != nil {
			retyped = append(retyped, finding{StateType, s.Name, stored, spec.Type})
		}
		states = append(states, s)
	}
	if slices.ContainsFunc(e.declared[c.Target.Type], func(s protocol.StateSpec) bool { return s.Type == workflow.JournalType }) {
		states = withPages(states, c, asked)
	}
	return states, retyped
}

// withPages adds the pages of a workflow: those of the recorded call, and those that this call has asked for. A workflow declares pages on demand,
// and where it stores an entry depends on which pages it is sent. So the pages that other calls have asked for would make equal code differ.
func withPages(states []protocol.StateValue, c *recording.Call, asked []protocol.StateSpec) []protocol.StateValue {
	further := slices.Clone(c.States)
	for _, spec := range asked {
		further = append(further, protocol.StateValue{Name: spec.Name})
	}
	for _, page := range further {
		if !slices.ContainsFunc(states, func(s protocol.StateValue) bool { return s.Name == page.Name }) {
			states = append(states, page)
		}
	}
	return states
}

// declare notes the states that all further calls of a function get.
func (e *endpoint) declare(fn protocol.TypeName, missing []protocol.StateSpec) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, spec := range missing {
		if spec.Type != workflow.PageType && !slices.ContainsFunc(e.declared[fn], func(s protocol.StateSpec) bool { return s.Name == spec.Name }) {
			e.declared[fn] = append(e.declared[fn], spec)
		}
	}
}

// refused is the place of a failure whose answer came, and cannot be used.
const refused = failedcall.Refused

func failure(where, text string) *result {
	return &result{failures: []finding{{kind: Fails, where: where, now: text}}}
}

func (e *endpoint) exchange(ctx context.Context, c *recording.Call, request []byte) (*result, error) {
	began := time.Now()
	body, err := e.send(ctx, c, request)
	var failed *invoker.Error
	switch {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case errors.As(err, &failed) && (isAway(failed.Kind) || isBusy(failed) && c.Outcome == recording.Answered):
		return nil, fmt.Errorf("%w at %s: %w", ErrUnreachable, failed.URL, failed.Err)
	case failed != nil:
		ofFunction := failed.Status == 500 || failed.Kind == invoker.KindInvalidMessage
		cause := failedcall.Failure{Kind: failed.Kind, Cause: fmt.Sprint(failed.Err)}
		return failure(causeOf(cause)), e.saw(ofFunction, fmt.Errorf("%w at %s: %w", ErrUnreachable, failed.URL, failed.Err))
	}
	answer, err := c.Generation.ParseAnswer(body)
	if err != nil {
		return failure(refused, err.Error()), e.saw(false, fmt.Errorf("%w: the server does not speak StateFun %s: %w", ErrUnreachable, c.Generation, err))
	}
	if err := checkMaps(&answer); err != nil {
		return failure(refused, err.Error()), e.saw(true, nil)
	}
	return &result{answer: answer, size: len(body), began: began, ended: time.Now()}, e.saw(true, nil)
}

// isAway tells the failures after which no function has seen the request.
func isAway(kind string) bool {
	return kind == invoker.KindURL || kind == invoker.KindConnect || kind == invoker.KindConnectTimeout || kind == invoker.KindTLS || kind == invoker.KindLogin
}

func isBusy(e *invoker.Error) bool { return e.TooMany || e.Status == 503 }

// sendPatiently waits for a server that is busy, and for one that was there before and is being started again.
func (e *endpoint) sendPatiently(ctx context.Context, fn protocol.TypeName, request []byte) ([]byte, error) {
	end := time.Now().Add(e.patience)
	for pause := firstPause; ; pause = backoff.Next(pause, firstPause, time.Second) {
		body, err := e.caller.Rehearse(ctx, fn, request)
		var failed *invoker.Error
		again := errors.As(err, &failed) && (isBusy(failed) || failed.Kind == invoker.KindConnect && (e.wasReached() || e.breaks.any.Load()))
		if !again || ctx.Err() != nil || time.Until(end) < max(pause, failed.RetryAfter) {
			return body, err
		}
		backoff.Sleep(ctx, max(pause, failed.RetryAfter))
	}
}

func (e *endpoint) wasReached() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.reached
}

// saw notes whether a function has shown itself. A wrong path or port fails every call, which must not look like a finding.
func (e *endpoint) saw(function bool, otherwise error) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.reached = e.reached || function
	if e.reached {
		return nil
	}
	e.strange, e.last = e.strange+1, otherwise
	if e.strange >= mostStrange {
		return otherwise
	}
	return nil
}

// check fails if calls were made, and no function has shown itself.
func (e *endpoint) check() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.reached {
		return nil
	}
	return e.last
}

// causeOf splits a failure into what failures are counted by, and the rest.
func causeOf(f failedcall.Failure) (where, rest string) {
	if answer := f.Answer(); answer != nil {
		return fmt.Sprintf("status %d", answer.Status), answer.Text
	}
	return f.Kind, f.Cause
}

// recordedCause is causeOf for a recorded call, which has only the text of its failure.
func recordedCause(note string) (where, rest string) {
	if f, found := failedcall.Find(note); found {
		return causeOf(f)
	}
	if failedcall.HasRefusal(note) {
		return refused, note
	}
	return "error", note
}
