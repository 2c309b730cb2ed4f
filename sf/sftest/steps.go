package sftest

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/steps"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/plan"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

// This file makes the attempts of steps, as a worker and a server do together.

// stepRunner is what the kit knows of the steps of workflows.
type stepRunner struct {
	server   *steps.Server
	mocks    map[string]any
	held     map[string]int
	attempts []*pendingAttempt
}

// A pendingAttempt is a request for a step that has no answer yet.
type pendingAttempt struct {
	steps.Request
	run  protocol.Address
	body []byte
	// isWithdrawable says that the worker drops the request if its run fails before the attempt begins.
	isWithdrawable bool
	// Only a held attempt is under way for longer than a moment.
	isUnderWay, isStopped bool
}

// MockStep replaces the function of the step with the name in its tag, from the next attempt on. The mock
// has the type of a function for workflow.Do or workflow.Act. Attempts and pauses stay as they are.
func (k *Kit) MockStep(name string, mock any) {
	k.t.Helper()
	s := k.step(name)
	results := []reflect.Type{reflect.TypeFor[error]()}
	if s.Out != nil {
		results = slices.Insert(results, 0, s.Out.Go)
	}
	want, code := reflect.FuncOf([]reflect.Type{reflect.TypeFor[context.Context](), s.In.Go}, results, false), reflect.ValueOf(mock)
	if mock == nil || !code.Type().AssignableTo(want) {
		k.fatalf("the mock of the step %s is a %T: write a %s", name, mock, want)
	}
	k.steps.mocks[name] = mock
	s.Do = func(ctx context.Context, in reflect.Value) (reflect.Value, error) {
		out := code.Call([]reflect.Value{reflect.ValueOf(ctx), in})
		err, _ := out[len(out)-1].Interface().(error)
		return out[0], err
	}
}

// Hold keeps the attempts of a step under way, so that the test can cancel a run or turn the clock
// meanwhile. Their functions are called by release. If a cancellable attempt is cancelled before that, its
// function is called at once, with a context that is done.
func (k *Kit) Hold(step string) (release func()) {
	k.t.Helper()
	k.step(step)
	k.steps.held[step]++
	isHeld := true
	return func() {
		k.t.Helper()
		if isHeld {
			isHeld = false
			k.steps.held[step]--
			k.settle()
		}
	}
}

func (k *Kit) step(name string) *plan.Step {
	k.t.Helper()
	var names []string
	for _, s := range k.app.Steps {
		if s.Name == name {
			return s
		}
		names = append(names, s.Name)
	}
	k.fatalf("the application has no step %q, only %s", name, names)
	return nil
}

// openSteps prepares the workflows of the application. Their mocks come from the code before, if any.
func (k *Kit) openSteps() error {
	k.t.Helper()
	handler, err := k.app.Handler()
	if err != nil {
		return err
	}
	k.steps.server = statefun.StepServerOf(handler)
	if k.steps.mocks == nil {
		k.steps.mocks, k.steps.held = map[string]any{}, map[string]int{}
	}
	for _, s := range k.app.Steps {
		if mock := k.steps.mocks[s.Name]; mock != nil {
			k.MockStep(s.Name, mock)
		}
	}
	for _, f := range k.app.Functions {
		if f.Workflow != nil {
			f.Workflow.InTest, f.Workflow.AtAnotherTime = true, k.atAnotherTime
		}
	}
	return nil
}

func (k *Kit) isStep(egress statefun.TypeName) bool {
	return slices.ContainsFunc(k.app.Steps, func(s *plan.Step) bool { return s.Egress() == string(egress) })
}

func (k *Kit) takeAttempt(from protocol.Address, m statefun.Message) {
	var sent struct{ JSON json.RawMessage }
	k.must(json.Unmarshal(m.Bytes(), &sent))
	a := &pendingAttempt{run: from, body: sent.JSON}
	k.must(json.Unmarshal(sent.JSON, &a.Request))
	if _, isStop := m.Header(wire.StopHeader); !isStop {
		_, a.isWithdrawable = m.Header(wire.RunHeader)
		k.steps.attempts = append(k.steps.attempts, a)
		return
	}
	for _, other := range k.steps.attempts {
		other.isStopped = other.isStopped || other.run == from && other.Key == a.Key
	}
}

// nextAnswer ends the oldest attempt that can end now, and returns its answer, or nothing if there is none.
func (k *Kit) nextAnswer() []statefuntest.WireMessage {
	k.t.Helper()
	for i, a := range k.steps.attempts {
		if answer, hasEnded := k.attempt(a); hasEnded {
			copy(k.steps.attempts[1:], k.steps.attempts[:i]) // Mostly it is the first of many.
			k.steps.attempts = k.steps.attempts[1:]
			answer.Tag = fmt.Appendf(nil, "%q", a.Tag)
			return []statefuntest.WireMessage{{Target: a.run, Argument: k.identified(statefun.AnswerType.Of(answer), k.Now())}}
		}
	}
	return nil
}

func (k *Kit) attempt(a *pendingAttempt) (answer statefun.Answer, hasEnded bool) {
	k.t.Helper()
	isCancelled := a.isStopped && slices.ContainsFunc(k.app.Steps, func(s *plan.Step) bool { return s.Name == a.Step && s.Cancellable })
	switch {
	case k.isDown:
		return answer, false
	case !a.isUnderWay && (a.isStopped || a.isWithdrawable && k.hasFailed(a.run)):
		return statefun.Answer{Error: "ended"}, true
	case k.steps.held[a.Step] > 0 && !isCancelled:
		a.isUnderWay = true
		return answer, false
	case k.steps.server == nil:
		return statefun.Answer{Status: http.StatusBadRequest, Text: "there are no steps here"}, true
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	if isCancelled {
		cancel()
	}
	report, err := k.steps.server.Run(ctx, a.body)
	if err != nil {
		return statefun.Answer{Status: http.StatusMisdirectedRequest, Text: fmt.Sprint(err)}, true
	}
	if isCancelled && report.Value == nil && report.Failure == nil && report.Place == "" {
		report.Final, report.Stopped = true, true
	}
	if report.Place != "" {
		k.t.Logf("sftest: the step %s of %s: %s (%s)", a.Step, addressOf(a.run), report.Error, report.Place)
	}
	body, err := json.Marshal(report)
	k.must(err)
	return statefun.Answer{Status: http.StatusOK, Bytes: body}, true
}
