package workflow

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"strconv"
	"strings"
	"time"

	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/runs"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/webclient"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// A Client lets another program start runs of a workflow with In, steer them, and get their results Out.
// Out is [Done] for a workflow that returns only an error. The workflow needs [Web], and may be one in
// Python. A Client is a plain value, which many goroutines may use. It is not for workflows, which have [Child].
//
// Requests are repeated as those of an [sf.Client]: until the outcome is known or the context ends, and
// for 30 seconds without a deadline. Errors are a [*sf.ClientError], with the outcomes of [sf.ErrRefused].
type Client[In, Out any] struct {
	// URL is that of the workers' HTTP ingress or of their load balancer, such as http://shop:8080.
	URL string
	// Workflow has the names of the application and of the workflow, such as shop/order.
	Workflow string
	// Version may be the [Version] of the workflow that this program knows. A start then waits for a
	// server with that version, because an older one would drop the new fields of In.
	Version int
	// Token is a token of web clients, if the ingress needs one.
	Token string
	// HTTP may be a client with certificates or a proxy. No redirect is followed.
	HTTP *http.Client
}

// SignalOptions are the optional parts of a [Client]'s signal.
type SignalOptions struct {
	// Key is the idempotency key, as in [sf.CallOptions].
	Key string
	// BeforeStart lets the signal wait for a run that has not begun.
	BeforeStart bool
}

// ErrFailed is in the error of [Client.Run] and [Client.Result] if the run has failed or was cancelled.
// With [errors.Is], that error is also [ErrCancelled], or the error of [NewError] that the run has returned.
var ErrFailed = errors.New("the run has failed")

// Start returns when the workflow has accepted the start. The same start again succeeds too, and does not
// retry a failed run. It is refused with status 409 if the id has had another start.
func (c Client[In, Out]) Start(ctx context.Context, id string, start In) error {
	return c.StartWith(ctx, id, start, sf.CallOptions{})
}

// StartWith is Start with a key or headers.
func (c Client[In, Out]) StartWith(ctx context.Context, id string, start In, options sf.CallOptions) error {
	_, err := c.start(ctx, id, wire.PurposeStart, start, options)
	return err
}

// Run is Start and Result.
func (c Client[In, Out]) Run(ctx context.Context, id string, start In) (Out, error) {
	return c.RunWith(ctx, id, start, sf.CallOptions{})
}

// RunWith is Run with a key or headers.
func (c Client[In, Out]) RunWith(ctx context.Context, id string, start In, options sf.CallOptions) (result Out, err error) {
	if _, err := c.resultType(); err != nil { // before the start can have an effect
		return result, c.exchange(id, wire.PurposeOther, wire.ResultType).Refuse(err)
	}
	got, err := c.start(ctx, id, wire.PurposeOther, start, options)
	switch {
	case hasStatus(err, http.StatusTooManyRequests) && errors.Is(err, sf.ErrPending):
		return c.awaitResult(ctx, id, err)
	case err != nil:
		return result, err
	case got.Header.Get(wire.OutcomeHeader) == wire.OutcomeAccepted: // The key is that of a Start, which did not wait.
		return c.awaitResult(ctx, id, got.Fail("the run has begun, and its result has not come in time", askForResult, sf.ErrPending))
	}
	return c.resultIn(got)
}

// Result waits for the end of a run. It is refused with status 404 if there is no run, or the run is no
// longer kept. Each call adds a caller to the journal, so use Status to look at a run again and again.
func (c Client[In, Out]) Result(ctx context.Context, id string) (result Out, err error) {
	return c.awaitResult(ctx, id, nil)
}

const askForResult = "The run goes on: ask for its result instead of starting it again"

// awaitResult is Result. Pending is the error that has shown that the run exists, or nil. It stays the
// outcome if no later request arrives: after sf.ErrUnavailable, a caller would start the run again.
func (c Client[In, Out]) awaitResult(ctx context.Context, id string, pending error) (result Out, err error) {
	e := c.exchange(id, wire.PurposeOther, wire.ResultType)
	e.OnlyAsks = true
	if _, err := c.resultType(); err != nil {
		return result, e.Refuse(err)
	}
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	for {
		got, err := ask(ctx, e)
		switch {
		case err == nil:
			return c.resultIn(got)
		case pending != nil && errors.Is(err, sf.ErrUnavailable):
			return result, pending
		case !hasStatus(err, http.StatusTooManyRequests): // With that status, later callers have taken the place of this one.
			return result, err
		}
		pending = err
		select {
		case <-ctx.Done():
			return result, pending
		case <-time.After(time.Second):
		}
	}
}

// Signal returns when the run has the signal. It is refused with status 404 if there is no run, and with
// 409 if the run has ended.
func (c Client[In, Out]) Signal(ctx context.Context, id string, signal any) error {
	return c.SignalWith(ctx, id, signal, SignalOptions{})
}

// SignalWith is Signal with options.
func (c Client[In, Out]) SignalWith(ctx context.Context, id string, signal any, options SignalOptions) error {
	e := c.exchange(id, wire.PurposeSignal, statefun.TypeName(fmt.Sprintf("%T", signal)))
	e.Key = options.Key
	if options.BeforeStart {
		e.Purpose = wire.PurposeOther
	}
	if signal == nil {
		return e.Refuse(errors.New("the signal is nil"))
	}
	if err := c.encode(&e, reflect.ValueOf(signal)); err != nil {
		return err
	}
	// The workflow goes by the type alone, so it would take a start or a Cancel in the place of a signal.
	if start, _ := sf.BodyTypeName(c.namespace(), reflect.TypeFor[In]()); e.Type == start || strings.HasPrefix(string(e.Type), "statefun.workflow/") {
		return e.Refuse(errors.New("this is no signal: use the method Start, Cancel or Status"))
	}
	_, err := ask(ctx, e)
	return err
}

// Cancel returns when the run is cancelled, which may still be undoing its steps. A repeat changes nothing.
// It is refused with status 404 if there is no run, and with 409 if the run is done or has failed.
func (c Client[In, Out]) Cancel(ctx context.Context, id string) error {
	e := c.exchange(id, wire.PurposeOther, wire.CancelType)
	e.Body = []byte(`{"number":1}`) // A run that has had a Cancel ignores this one.
	_, err := ask(ctx, e)
	return err
}

// CancelAgain sends one more [Cancel]. A second one cuts a compensation short that sleeps or waits for a
// signal. The key is that of [sf.CallOptions], and may be empty.
func (c Client[In, Out]) CancelAgain(ctx context.Context, id, key string) error {
	e := c.exchange(id, wire.PurposeOther, wire.CancelType)
	e.Key = key
	_, err := ask(ctx, e)
	return err
}

// Restart returns when a failed or cancelled run has begun anew: see [Restart]. Any other run refuses it
// with status 409. The key is that of [sf.CallOptions], and may be empty.
func (c Client[In, Out]) Restart(ctx context.Context, id, key string) error {
	e := c.exchange(id, wire.PurposeOther, wire.RestartType)
	e.Key = key
	_, err := ask(ctx, e)
	return err
}

// Status says where a run stands. If the workflow has [ReadStatus], this writes nothing, and also works
// while the functions are down or the run has a bug. Otherwise it is a message to the run.
func (c Client[In, Out]) Status(ctx context.Context, id string) (status Status, err error) {
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	var states struct{ Status Status }
	into := any(&states)
	got, err := c.exchange(id, "status", "").Do(ctx)
	switch isClosed := hasStatus(err, http.StatusNotFound) || hasStatus(err, http.StatusMethodNotAllowed) || hasStatus(err, http.StatusForbidden); {
	case isClosed || err == nil && got.Hides(wire.StatusState):
		e := c.exchange(id, wire.PurposeOther, wire.StatusType)
		e.OnlyAsks, into = true, &states.Status
		got, err = ask(ctx, e)
	case err == nil && got.Status == http.StatusNotFound:
		return Status{State: "unknown"}, nil
	}
	if err != nil {
		return status, err
	}
	if err := json.Unmarshal(got.Body, into); err != nil || states.Status.State == "" {
		return status, got.Fail("the answer is no status of a run", "Check that "+c.Workflow+" is a workflow", err)
	}
	return states.Status, nil
}

func (c Client[In, Out]) namespace() string {
	return c.Workflow[:max(strings.LastIndex(c.Workflow, "/"), 0)]
}

// exchange returns one whose message has no fields.
func (c Client[In, Out]) exchange(id, purpose string, t statefun.TypeName) webclient.Exchange {
	return webclient.Exchange{
		URL: c.URL, Token: c.Token, HTTP: c.HTTP, Function: statefun.TypeName(c.Workflow), ID: id, Purpose: purpose, Type: t, Body: []byte("{}"),
	}
}

func (c Client[In, Out]) encode(e *webclient.Exchange, message reflect.Value) error {
	if c.namespace() == "" {
		return nil // Do refuses the name.
	}
	name, err := sf.BodyTypeName(c.namespace(), message.Type())
	if err == nil {
		e.Type = name
		e.Body, err = sf.EncodeBody(c.namespace(), message)
	}
	if err != nil {
		return e.Refuse(err)
	}
	return nil
}

func (c Client[In, Out]) start(ctx context.Context, id, purpose string, start In, options sf.CallOptions) (*webclient.Response, error) {
	e := c.exchange(id, purpose, statefun.TypeName(reflect.TypeFor[In]().String()))
	e.Key, e.Headers = options.Key, map[string]string{}
	maps.Copy(e.Headers, options.Headers)
	if c.Version > 0 {
		e.Headers["Statefun-Workflow-Version"] = strconv.Itoa(c.Version)
	}
	if err := c.encode(&e, valueOf(&start)); err != nil {
		return nil, err
	}
	return ask(ctx, e)
}

func (c Client[In, Out]) resultType() (statefun.TypeName, error) {
	if t := reflect.TypeFor[Out](); c.namespace() != "" && t.Kind() != reflect.Map && (t.Kind() != reflect.Slice || t == reflect.TypeFor[[]byte]()) {
		return sf.BodyTypeName(c.namespace(), t)
	}
	return wire.ReturnedType, nil
}

func (c Client[In, Out]) resultIn(got *webclient.Response) (result Out, err error) {
	has := got.Type()
	if has == statefun.AnswerType.Name() && got.Status == http.StatusNoContent {
		has = wire.DoneType
	}
	switch want, _ := c.resultType(); { // It was checked before the request.
	case has != want:
		err = fmt.Errorf("it has the type %s, and not %s", has, want)
	case has == wire.ReturnedType:
		err = json.Unmarshal(got.Body, &result)
	case has != wire.DoneType:
		err = sf.DecodeBody(c.namespace(), got.Body, valueOf(&result))
	}
	if err != nil {
		var none Out
		return none, got.Fail("the result cannot be read: "+err.Error(), "The run is done", err)
	}
	return result, nil
}

// ask returns an error if the workflow has refused the message, or its run has failed.
func ask(ctx context.Context, e webclient.Exchange) (*webclient.Response, error) {
	got, err := e.Do(ctx)
	switch {
	case err != nil || got.Status < http.StatusBadRequest:
		return got, err
	case got.Header.Get(wire.OutcomeHeader) != wire.OutcomeFailure:
		return nil, got.Fail(got.Reason(), "")
	case got.Header.Get(wire.StateHeader) == wire.Cancelled:
		return nil, got.Fail(got.Reason(), "", ErrFailed, ErrCancelled)
	case got.Status == http.StatusUnprocessableEntity:
		return nil, got.Fail(got.Reason(), "", ErrFailed, runs.ReadFailure(got.Body))
	case strings.HasPrefix(got.Reason(), wire.ReasonTooManyCallers): // A start with a new key could begin a second run.
		return nil, got.Fail(got.Reason(), askForResult, sf.ErrPending)
	case e.Key != "":
		return nil, got.Fail(got.Reason(), "The key keeps this answer, so a new attempt needs a new key", sf.ErrRefused)
	}
	return nil, got.Fail(got.Reason(), "", sf.ErrRefused)
}

func hasStatus(err error, status int) bool {
	failure, is := errors.AsType[*sf.ClientError](err)
	return is && failure.Status == status
}

// withDeadline gives all exchanges of one operation the default time together.
func withDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, has := ctx.Deadline(); has {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, webclient.DefaultTimeout)
}
