package sftest

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/plan"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/runs"
	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

// This file plays the operator of workflows, and the other programs that they call.

func (k *Kit) workflow(name string) *plan.Function {
	k.t.Helper()
	f := k.function(name)
	if f.Workflow == nil {
		k.fatalf("%s is no workflow", f.Name)
	}
	return f
}

// storedState returns nil for a state that is absent.
func (k *Kit) storedState(of sf.Address, name string, t statefun.TypeName) []byte {
	value, _ := statefuntest.State(k.harness, of, statefun.ValueOf(name, statefun.Bytes(t)))
	return value
}

// storedRun reads the states of a run as the commands do. It lacks the pages.
func (k *Kit) storedRun(of sf.Address) *wire.Run {
	k.t.Helper()
	run := &wire.Run{}
	for name, t := range map[string]statefun.TypeName{wire.JournalState: wire.JournalType, wire.EndedState: wire.EndedType, wire.HistoryState: wire.HistoryType} {
		if value := k.storedState(of, name, t); value != nil {
			k.must(run.Add(string(t), value))
		}
	}
	return run
}

func (k *Kit) hasFailed(run protocol.Address) bool {
	at := addressOf(run)
	if k.storedState(at, wire.StatusState, wire.StatusType) != nil {
		return false
	}
	end := k.storedRun(at).Outcome()
	return end != nil && end.State != wire.Done
}

// operator is the sender of the kit's questions to a run.
const operator statefun.TypeName = "sftest/operator"

// ask returns the reply of a run that answers at once.
func (k *Kit) ask(from protocol.Address, run sf.Address, question statefun.TypeName, value []byte) statefun.Message {
	k.t.Helper()
	if k.isDown {
		k.fatalf("the run %s cannot be asked while the workers are down", run)
	}
	k.deliver(statefuntest.WireMessage{Caller: &from, Target: wireAddress(run), Argument: k.identified(statefun.Encoded(question, value), k.Now())})
	i := slices.IndexFunc(k.sent, func(s statefuntest.Sent) bool { return s.To == addressOf(from) })
	if i < 0 {
		k.fatalf("the run %s has not answered", run)
	}
	reply := k.sent[i].Message
	k.sent = slices.Delete(k.sent, i, i+1)
	return reply
}

// Status says where the run of a workflow stands.
func (k *Kit) Status(name, id string) (status workflow.Status) {
	k.t.Helper()
	reply := k.ask(wireAddress(operator.At(id)), k.workflow(name).Name.At(id), wire.StatusType, []byte("{}"))
	k.must(json.Unmarshal(reply.Bytes(), &status))
	return status
}

// Result returns the result of a run, or the error with which it has failed or was cancelled. With
// errors.Is, that error is workflow.ErrCancelled, or the error of workflow.NewError that the run has
// returned. The test fails if the run has not ended. R is workflow.Done for a workflow that returns only an error.
func Result[R any](k *Kit, name, id string) (result R, err error) {
	k.t.Helper()
	run := k.workflow(name).Name.At(id)
	status := k.Status(name, id)
	if !wire.HasEnded(status.State) {
		k.fatalf("the run %s has no result: it is %s, and waits for %q", run, status.State, status.Waits)
	}
	switch reply := k.ask(wireAddress(operator.At(id)), run, wire.ResultType, []byte("{}")); reply.Type() {
	case wire.FailureType:
		err = runs.ReadFailure(reply.Bytes())
		if status.State == wire.Cancelled {
			err = cancellation{err}
		}
		return result, err
	case wire.ReturnedType:
		err = decodeValue(reply.Bytes(), &result, true)
	default:
		err = k.app.Decode(reply, &result)
	}
	if err != nil {
		k.fatalf("read the result of %s as %s: %v", run, reflect.TypeFor[R](), err)
	}
	return result, nil
}

// A cancellation is the error of a cancelled run. The run stores no code, because its parent would take
// that for its own cancellation.
type cancellation struct{ error }

func (cancellation) Is(target error) bool { return errors.Is(target, workflow.ErrCancelled) }

// Cancel cancels a run, as the command workflows cancel does. Each further call is a further Cancel, as
// with the flag --again. To end the run by force, [Kit.Send] a workflow.Cancel.
func (k *Kit) Cancel(name, id string) {
	k.t.Helper()
	k.command(k.workflow(name).Name.At(id), wire.CancelType, []byte("{}"))
}

func (k *Kit) command(run sf.Address, t statefun.TypeName, value []byte) {
	k.t.Helper()
	k.deliver(statefuntest.WireMessage{Target: wireAddress(run), Argument: k.identified(statefun.Encoded(t, value), k.Now())})
}

// RetryOptions are the flags of the command workflows retry.
type RetryOptions struct {
	// From names the step from which the run goes on, such as "run charge #2". The default is the failed one.
	From string
	// NewKey gives that step another idempotency key.
	NewKey bool
	// Force also retries a run that has failed and got a Cancel. For one that has undone steps, see [Kit.Restart].
	Force bool
	// AcceptKeyChange also retries a run in which an attempted step may get another request, and so another key.
	AcceptKeyChange bool
}

// Retry lets a failed or cancelled run go on from the step that has failed. The error says why the
// workflow refuses that.
func (k *Kit) Retry(name, id string) error {
	k.t.Helper()
	return k.RetryWith(name, id, RetryOptions{})
}

// RetryWith is Retry with options.
func (k *Kit) RetryWith(name, id string, options RetryOptions) error {
	k.t.Helper()
	run := k.workflow(name).Name.At(id)
	retry, err := json.Marshal(wire.Retry{Step: options.From, NewKey: options.NewKey, Force: options.Force, AcceptKeyChange: options.AcceptKeyChange})
	k.must(err)
	var preview wire.RetryPreview
	k.must(json.Unmarshal(k.ask(wire.Previewer, run, wire.RetryType, retry).Bytes(), &preview))
	switch {
	case preview.NeedsAcceptance:
		return fmt.Errorf("%s%q may get another idempotency key: set AcceptKeyChange", wire.ReasonNotRetried, preview.KeysMayChange)
	case preview.Refusal != "":
		return errors.New(wire.ReasonNotRetried + preview.Refusal)
	}
	k.command(run, wire.RetryType, retry)
	return nil
}

// Restart begins a failed or cancelled run anew, as the command workflows restart does. The error says
// why the workflow refuses that. To force it, [Kit.Send] a workflow.Restart.
func (k *Kit) Restart(name, id string) error {
	k.t.Helper()
	from := protocol.Address{Type: protocol.TypeName{Namespace: "statefun.http", Name: "sftest"}, ID: id} // Only such a sender gets an answer.
	answer, err := statefun.AnswerType.From(k.ask(from, k.workflow(name).Name.At(id), wire.RestartType, []byte("{}")))
	k.must(err)
	if answer.Status >= 400 {
		return runs.ReadFailure(answer.JSON)
	}
	return nil
}

// Reply answers a message that a workflow has sent to another program, for the oldest call or child that
// waits for that address. The reply is a message, the result of a child, or the error with which it fails.
func Reply[M any](k *Kit, to Message[M], reply any) {
	k.t.Helper()
	var value statefun.TypedValue
	switch err, isError := reply.(error); {
	case reply == nil:
		k.fatalf("nil is no reply: for a child without a result, give workflow.Done{}")
	case isError:
		value = statefun.Encoded(wire.FailureType, runs.WriteFailure(err))
	case reflect.TypeOf(reply).Kind() == reflect.Map, reflect.TypeOf(reply).Kind() == reflect.Slice && reflect.TypeOf(reply) != reflect.TypeFor[[]byte]():
		text, err := json.Marshal(reply)
		k.must(err)
		value = statefun.Encoded(wire.ReturnedType, text)
	default:
		value = k.app.Encode(reply)
	}
	k.deliver(statefuntest.WireMessage{Caller: new(wireAddress(to.To)), Target: wireAddress(to.From), Argument: k.identified(value, k.Now())})
}
