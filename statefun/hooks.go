package statefun

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/lenient"
	"github.com/statefun-kafka/statefun-kafka/internal/steps"
)

// This file has what package sf needs of this package, and no other program should depend on. They
// are functions, so that editors do not offer them among the methods of a Context or a Handler.

// DeclareWiring gives a handler the digest and the listing by which workers compare a generated
// module with the code.
//
// It is for package sf; may change.
func DeclareWiring(h *Handler, wiring string, listing []byte) {
	h.wiring, h.listing = []string{wiring}, listing
}

// listingRequest is the body with which a worker asks what the code declares.
const listingRequest = `{"declarations":1}`

// DemandToken makes a handler refuse each request without a token that isKnown accepts.
//
// It is for package sf; may change.
func DemandToken(h *Handler, isKnown func(token string) bool) {
	h.Tokens, h.knowsToken = []string{}, isKnown
}

// LoggerOf returns the Logger of the handler that serves a call, which may be nil.
//
// It is for package sf; may change.
func LoggerOf(ctx *Context) *slog.Logger { return ctx.call.served.Logger }

// FailCall makes a call fail, whatever its function returns. The message never counts as invalid.
//
// It is for package sf; may change.
func FailCall(ctx *Context, err error) {
	ctx.call.mu.Lock()
	defer ctx.call.mu.Unlock()
	ctx.fail(err)
}

// KeepForNext leaves a value to the next message of the call.
//
// It is for package sf; may change.
func KeepForNext[T any](ctx *Context, value *T) {
	ctx.call.mu.Lock()
	defer ctx.call.mu.Unlock()
	if ctx.open() == nil {
		ctx.call.work.kept = value
	}
}

// TakeKept returns the value that the last message has left, or nil. It also reports whether a
// further message may follow in the call.
//
// It is for package sf; may change.
func TakeKept[T any](ctx *Context) (value *T, hasNext bool) {
	ctx.call.mu.Lock()
	defer ctx.call.mu.Unlock()
	if ctx.open() != nil {
		return nil, false
	}
	w := ctx.call.work
	value, _ = w.kept.(*T)
	w.kept = nil
	return value, ctx.turn+1 < len(w.invocations)
}

// SessionOf returns a place that all messages of a call share, and whether the message of ctx is the
// last one. What is in that place is closed when the call ends, however it ends.
//
// It is for package sf; may change.
func SessionOf(ctx *Context) (shared *io.Closer, isLast bool) {
	ctx.call.mu.Lock()
	defer ctx.call.mu.Unlock()
	w := ctx.call.work
	w.wide.refused = true // The states are written with the last message, so the call must know which one that is.
	return &w.session, ctx.turn == len(w.invocations)-len(w.wide.Invocations)-1
}

// ReadJSONWith reads JSON of another program, as a message is read. Its error names the field, and
// leaves it to the caller whether the message is invalid.
//
// It is for package sf; may change.
func ReadJSONWith(r lenient.Reader, src []byte, into any) error {
	switch fault := r.Unmarshal(src, into); {
	case fault == nil:
		return nil
	case fault.Path() == "":
		return notInvalid(fault.Err)
	default:
		return fmt.Errorf("field %s: %w", fault.Path(), notInvalid(fault.Err))
	}
}

// NeedFields returns a type that refuses a message without a field that its struct needs, where t
// gives the field its zero value. A type that is not of JSON stays as it is.
//
// It is for package sf; may change.
func NeedFields[T any](t Type[T]) Type[T] {
	if c, is := t.codec.(jsonCodec[T]); is {
		c.needsFields = true
		t.codec = c
	}
	return t
}

// RefuseStrayKeys returns a type for the application's own messages. It fails the call at a value that no
// field takes, as after a json tag was renamed while the message waited.
//
// It is for package sf; may change.
func RefuseStrayKeys[T any](t Type[T]) Type[T] { return t.asOwn(true) }

// MessageIDOf is Context.MessageID that fails no call, and is empty for a message without an id.
//
// It is for package sf; may change.
func MessageIDOf(ctx *Context) string { return ctx.identity().id }

// InvokeWith is Handler.Invoke for a request with further states, which are copied only if the function reads them.
//
// It is for package statefuntest; may change.
func InvokeWith(ctx context.Context, h *Handler, body []byte, lent []protocol.StateValue) ([]byte, error) {
	w := h.work()
	defer h.release(w)
	for _, s := range lent {
		c := w.nextCell()
		c.name, c.typename, c.value, c.present, c.lent = s.Name, s.Type, s.Value, true, true
	}
	return h.invokeOutsideHTTP(ctx, body, w)
}

// A stepsMark tells a Handler of the steps of a workflow, in the way of a batchMark.
type stepsMark struct {
	State
	steps []*steps.Step
}

// StepsAsState returns a State by which a function tells its Handler of steps to serve.
//
// It is for package sf; may change.
func StepsAsState(all []*steps.Step) State { return stepsMark{Value[bool]("steps"), all} }

// StepServerOf returns the server of a handler's steps, or nil if it has none.
//
// It is for package sf; may change.
func StepServerOf(h *Handler) *steps.Server { return h.attempts }

// addSteps lets the Handler serve the attempts of steps.
func (h *Handler) addSteps(all []*steps.Step) (err error) {
	for _, s := range all {
		if h.attempts == nil {
			h.attempts = &steps.Server{Logger: h.logger}
		}
		err = errors.Join(err, h.attempts.Add(s))
	}
	return err
}
