package sf

import (
	"encoding/json"
	"net/http"
	"reflect"
	"strings"
	"sync/atomic"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// A Reply is a caller that waits for an R. As a state or a part of one, it lets a later message
// answer. The zero Reply, which comes with a record, answers nobody.
//
// A caller is answered once, through whichever copy of its Reply. A call fails if its handler
// drops or overwrites a Reply that waits, or stores one in two places.
//
// Web clients get a reply with status 200, or with the status that a method HTTPStatus() int of R
// returns. An [Answer] also chooses their headers and body.
type Reply[R any] struct{ ticket *ticket }

// A ticket is what all copies of a Reply share.
type ticket struct {
	caller     Address
	turn       *turn // of the caller's message; nil if the Reply comes from a state
	isAnswered atomic.Bool
	// isWritten shows a Reply that is stored by a type with its own MarshalJSON, where no walk finds it.
	isWritten atomic.Bool
}

type anyReply interface {
	replyType() reflect.Type
	setCaller(Address, *turn)
}

func (*Reply[R]) replyType() reflect.Type { return reflect.TypeFor[R]() }

func (r *Reply[R]) setCaller(caller Address, t *turn) {
	if caller.Type != "" {
		r.ticket = &ticket{caller: caller, turn: t}
		t.owed = append(t.owed, r.ticket)
	}
}

func (r Reply[R]) waitingTicket() *ticket {
	if r.ticket == nil || r.ticket.isAnswered.Load() {
		return nil
	}
	return r.ticket
}

// IsWaiting reports whether there is a caller that Send has not answered.
func (r Reply[R]) IsWaiting() bool { return r.waitingTicket() != nil }

// Send answers the caller, if it waits. All copies of r are then stored as the zero Reply.
func (r Reply[R]) Send(ctx *Context, value R) {
	if r.ticket != nil && ctx.isWatched() {
		ctx.watchReply(r.ticket, value)
	}
	switch t := r.ticket; {
	case t == nil || t.isAnswered.Swap(true):
	case t.turn == ctx.turn: // Only this way tells a workflow which of its calls is answered.
		ctx.sdk.Reply(ctx.replyTo(t.caller, r.replyType(), value))
	default:
		ctx.sdk.Send(t.caller, ctx.replyTo(t.caller, r.replyType(), value))
	}
}

// MarshalJSON writes the caller as Python writes an sf.Address.
func (r Reply[R]) MarshalJSON() ([]byte, error) {
	if !r.IsWaiting() {
		return []byte("null"), nil
	}
	r.ticket.isWritten.Store(true)
	return json.Marshal([2]string{string(r.ticket.caller.Type), r.ticket.caller.ID})
}

// UnmarshalJSON reads what MarshalJSON writes.
func (r *Reply[R]) UnmarshalJSON(text []byte) error {
	var parts [2]string
	err := json.Unmarshal(text, &parts)
	r.ticket = nil
	if parts[0] != "" {
		r.ticket = &ticket{caller: statefun.TypeName(parts[0]).At(parts[1])}
	}
	return err
}

// waitingTicketOf returns nil for all but a Reply that waits.
func waitingTicketOf(v reflect.Value) *ticket {
	if !isReplyType(v.Type()) {
		return nil
	}
	return v.Interface().(interface{ waitingTicket() *ticket }).waitingTicket()
}

// owe notes the callers that wait in a state. Its caller has the lock, or the only goroutine.
func (t *turn) owe(state reflect.Value) {
	eachStruct(state, func(part reflect.Value) {
		if waiting := waitingTicketOf(part); waiting != nil {
			t.owed = append(t.owed, waiting)
		}
	})
}

// forgetWrites must precede the saving of the states, because a handler may write JSON for other reasons.
func (t *turn) forgetWrites() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, owed := range t.owed {
		owed.isWritten.Store(false)
	}
}

// checkReplies must follow the saving of the states. Each caller is now answered, or stored once.
func (ctx *Context) checkReplies() error {
	t := ctx.turn
	t.mu.Lock() // A goroutine may have outlived its handler.
	defer t.mu.Unlock()
	if len(t.owed) == 0 {
		return nil
	}
	places := map[*ticket]int{}
	count := func(part reflect.Value) { places[waitingTicketOf(part)]++ }
	now, _ := t.state()
	for _, c := range t.function.cells {
		if c.holdsReplies {
			eachStruct(now.Field(c.index), count)
		}
	}
	for _, l := range t.lent {
		if l.holdsReplies {
			eachStruct(reflect.ValueOf(l.value), count)
		}
	}
	for _, owed := range t.owed {
		switch {
		case owed.isAnswered.Load() || places[owed] == 1 || places[owed] == 0 && owed.isWritten.Load():
		case places[owed] > 1:
			return ctx.failAtMistake("has stored one sf.Reply in two places, so its caller could be answered twice: keep it in one")
		case owed.turn == t:
			return ctx.failAtMistake("has neither sent nor stored its sf.Reply: call Send, or keep the Reply in a state")
		default:
			return ctx.failAtMistake("has overwritten or deleted a stored sf.Reply, so its caller would wait in vain: call Send first, or keep the replies in a slice")
		}
	}
	return nil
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
