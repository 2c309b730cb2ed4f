package runs

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// A caller is somebody who has sent a message, and may wait for a reply.
type caller struct {
	Function string `json:"function"`
	ID       string `json:"id"`
	Message  string `json:"message"`          // the id of its message, from which that of the reply is derived
	Call     string `json:"call,omitzero"`    // the tag of a workflow's step, or the purpose of a typed web client
	Waiting  string `json:"waiting,omitzero"` // the addresses that wait for this caller, and the caller
}

// The statuses that web clients get.
const (
	statusNoContent  = 204
	statusBadRequest = 400
	statusForbidden  = 403
	statusNotFound   = 404
	statusConflict   = 409
	statusTooLarge   = 413
	statusFailed     = 422
	statusTooMany    = 429
)

func (c *caller) address() statefun.Address { return statefun.TypeName(c.Function).At(c.ID) }

func (c *caller) isWeb() bool {
	return c != nil && strings.HasPrefix(c.Function, protocol.HTTPNamespace+"/")
}

func (c *caller) asksFor(purpose string) bool { return c.isWeb() && c.Call == purpose }

// asker returns the sender if it waits for a reply. A plain function would fail over a reply that it does not take.
func (a *address) asker() *caller {
	if a.from.isWeb() || a.from != nil && a.from.Waiting != "" {
		return a.from
	}
	return nil
}

// A reply is a result or a failure. All but the result is for web clients.
type reply struct {
	result      *packed // nil says only that the message was taken
	status      int     // of a failure
	isCancelled bool
	isRefusal   bool
}

func (a *address) tell(c *caller, result *packed) { a.send(c, reply{result: result}) }

func (a *address) fail(c *caller, reason string, status int) {
	a.send(c, reply{result: packFailure(reason), status: status})
}

// refuse makes a dead letter of a record. The message of a function would hold up the run if it was
// called invalid.
func (a *address) refuse(reason string, status int) error {
	if a.from == nil {
		return invalid(errors.New(reason))
	}
	if a.asker() == nil {
		a.giveUp(statefun.Encoded(a.message.Type(), a.message.Bytes()), reason)
	}
	a.send(a.asker(), reply{result: packFailure(reason), status: status, isRefusal: true})
	return nil
}

// send does nothing for a nil caller.
func (a *address) send(c *caller, r reply) {
	if c == nil {
		return
	}
	var headers []string
	value := statefun.Encoded(wire.DoneType, []byte("{}"))
	switch {
	case c.isWeb() && (r.result == nil || r.result.Type == wire.FailureType):
		value = statefun.AnswerType.Of(r.answerTo(c))
	case r.result != nil:
		value = r.result.typed()
	}
	if c.isWeb() && r.isRefusal { // If the client has gone, the worker keeps a dead letter.
		headers = append(headers, wire.RefusedHeader, ReadFailure(r.result.Value).reason)
	}
	if c.Call != "" {
		headers = append(headers, wire.ReplyHeader, c.Call)
	}
	const longestID = 120 // as in every SDK
	cause := c.Message
	if utf8.RuneCountInString(cause) > longestID {
		cause = digest(cause, 16)
	}
	a.ctx.Send(c.address(), identified(value, cause, a.at, headers...))
}

// answerTo tells only a typed client, which has a Call, the code of a failure.
func (r reply) answerTo(c *caller) statefun.Answer {
	answer := statefun.Answer{Status: statusNoContent, Headers: map[string]string{}}
	switch {
	case r.result == nil && c.Call == wire.PurposeStart:
		answer.Headers[wire.OutcomeHeader] = wire.OutcomeAccepted
	case r.result == nil:
	case c.Call == "":
		answer.Status, answer.JSON = r.status, packFailure(ReadFailure(r.result.Value).reason).Value
	default:
		answer.Status, answer.JSON, answer.Headers[wire.OutcomeHeader] = r.status, r.result.Value, wire.OutcomeFailure
		if r.isCancelled {
			answer.Headers[wire.StateHeader] = wire.Cancelled
		}
	}
	return answer
}

// join gives a caller the result, now or at the end.
func (a *address) join(c *caller) error {
	last, err := a.lastEnd()
	switch {
	case c == nil || err != nil:
	case last != nil:
		a.tellEnd(c, last)
	case a.j == nil:
		a.fail(c, wire.ReasonNoRun+", or its result is no longer kept", statusNotFound)
	case strings.Contains(c.Waiting, shortAddress(a.self)):
		a.fail(c, fmt.Sprintf(wire.ReasonDeadlock, a.self), statusConflict)
	default:
		a.j.Callers = append(a.j.Callers, c)
		a.limitCallers()
	}
	return err
}

func (a *address) tellEnd(c *caller, end *ended) {
	a.send(c, reply{result: cmp.Or(end.Failure, end.Result), status: statusFailed, isCancelled: end.State == wire.Cancelled})
}

// limitCallers sends a web client away first, because one that has asked long ago has most likely gone.
func (a *address) limitCallers() {
	for j := a.j; len(j.Callers) > wire.Callers || len(j.Callers) > 1 && len(encode(j.Callers)) > wire.CallersBytes; {
		i := cmp.Or(slices.IndexFunc(j.Callers[1:], (*caller).isWeb)+1, len(j.Callers)-1)
		a.fail(j.Callers[i], wire.ReasonTooManyCallers+"ask again later", statusTooMany)
		j.Callers = slices.Delete(j.Callers, i, i+1)
	}
}
