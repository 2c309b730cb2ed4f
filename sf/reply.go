package sf

import (
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/plan"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// A Reply is a caller that waits for an R. As a state, it lets a later message answer. The zero
// Reply, which comes with a record, answers nobody. A handler that neither sends nor stores its Reply
// gets a warning, and fails a test.
//
// Web clients get a reply with status 200, or with the status that a method HTTPStatus() int of R
// returns. An [Answer] also chooses their headers and body.
type Reply[R any] struct {
	caller Address
	turn   *turn // of the caller's message; nil once the Reply has been stored
}

type anyReply interface {
	replyType() reflect.Type
	setCaller(Address, *turn)
}

func (*Reply[R]) replyType() reflect.Type { return reflect.TypeFor[R]() }

func (r *Reply[R]) setCaller(caller Address, t *turn) {
	if caller.Type != "" {
		*r = Reply[R]{caller, t}
	}
}

// IsWaiting reports whether there is a caller that Send has not answered.
func (r Reply[R]) IsWaiting() bool {
	return r.caller.Type != "" && (r.turn == nil || !r.turn.isAnswered.Load())
}

// Send answers the caller, and makes r the zero Reply.
func (r *Reply[R]) Send(ctx *Context, value R) {
	switch {
	case r.turn == ctx.turn: // Only this way tells a workflow which of its calls is answered.
		if !r.turn.isAnswered.Swap(true) {
			ctx.sdk.Reply(ctx.replyTo(r.caller, r.replyType(), value))
		}
	case r.IsWaiting():
		ctx.sdk.Send(r.caller, ctx.replyTo(r.caller, r.replyType(), value))
	}
	*r = Reply[R]{}
}

// MarshalJSON writes the caller as Python writes an sf.Address.
func (r Reply[R]) MarshalJSON() ([]byte, error) {
	if !r.IsWaiting() {
		return []byte("null"), nil
	}
	if r.turn != nil { // A Reply can be anywhere in a state, and each way of storing it comes here.
		r.turn.isReplyStored.Store(true)
	}
	return json.Marshal([2]string{string(r.caller.Type), r.caller.ID})
}

// UnmarshalJSON reads what MarshalJSON writes.
func (r *Reply[R]) UnmarshalJSON(text []byte) error {
	var parts [2]string
	err := json.Unmarshal(text, &parts)
	*r = Reply[R]{caller: statefun.TypeName(parts[0]).At(parts[1])}
	return err
}

// warnOfLostReply must follow the saving of the states. It does not fail the call, because one caller
// that waits in vain does less harm than an address that stops.
func (ctx *Context) warnOfLostReply() {
	t := ctx.turn
	if t.owesReply && !t.isAnswered.Load() && !t.isReplyStored.Load() {
		t.handler.warned.Do(func() {
			ctx.Logger().Warn("a caller waits in vain (this is logged once)", "error", fmt.Errorf("%s %w", t.handler.name, plan.ErrLostReply))
		})
	}
}

type withStatus interface{ HTTPStatus() int }

func (f *function) checkReply(t reflect.Type) {
	f.checkMessage(t)
	f.builder.replies[t] = anyType(f.builder.Name, t)
	if _, has := reflect.PointerTo(withoutPointer(t)).MethodByName("HTTPStatus"); has && !t.Implements(reflect.TypeFor[withStatus]()) {
		f.refuse("the method HTTPStatus of %s would not be called: write func (%[1]s) HTTPStatus() int", t)
	}
}

func (ctx *Context) replyTo(caller Address, t reflect.Type, value any) statefun.TypedValue {
	b := ctx.turn.function.builder
	reply, isKnown := b.replies[t]
	if !isKnown { // Earlier code has stored the Reply.
		reply = anyType(b.Name, t)
	}
	if s, has := value.(withStatus); has && isWebClient(caller) {
		if body, err := reply.Encode(value); err == nil { // Otherwise Of reports the error.
			return statefun.AnswerType.Of(Answer{Status: s.HTTPStatus(), JSON: body})
		}
	}
	return reply.Of(value)
}

// acknowledge answers a web client whose handler has no reply, and which would otherwise wait in vain.
func (ctx *Context) acknowledge() {
	if caller, _ := ctx.sdk.Caller(); isWebClient(caller) {
		ctx.sdk.Reply(statefun.AnswerType.Of(Answer{Status: http.StatusNoContent}))
	}
}

func isWebClient(a Address) bool {
	return strings.HasPrefix(string(a.Type), protocol.HTTPNamespace+"/")
}
