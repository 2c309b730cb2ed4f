package httpin

import (
	"errors"
	"fmt"
	"net/http"
	"time"
)

// A reply is of one of two kinds. One kind tells what the committed row of the request says, and is true whatever happened before. Every other
// reply is a refusal: it speaks for one attempt, and a client takes it to mean that its message has no effect. So a refusal reaches the client
// only while no attempt can have had an effect. All replies of attempts go through mayTell, whichever worker has made them.

// knowledge is what all attempts of an exchange together have shown. No field ever becomes false again.
type knowledge struct {
	fetch    bool // the client has sent no message, and asks for the answer to an earlier one
	keyed    bool // the client may have sent the same message before, with the same key
	perhaps  bool // an attempt may have committed the message, or may still do so
	accepted bool // the message is committed
}

// inDoubt reports whether the client's message may have an effect.
func (k *knowledge) inDoubt() bool { return k.perhaps && !k.fetch }

// mayTell reports whether the reply to the last attempt is true of the whole request.
func (e *exchange) mayTell(r *reply) bool { return r.isOfRow() || !e.known.inDoubt() }

// isOfRow reports whether a reply tells what the committed row of its request says, or the committed rows of the states that it reads.
func (r *reply) isOfRow() bool {
	switch r.outcome {
	case outcomeAnswered, outcomeTaken, outcomeLater, outcomeInvalidAnswer, outcomeGivenUp, outcomeOther, outcomeRead, outcomeNoState, outcomeUnreadable:
		return true
	}
	return r.byFunction
}

// isTemporary reports whether the attempt after a refusal may fare better.
func (r *reply) isTemporary() bool {
	return r.status == http.StatusServiceUnavailable || r.status == http.StatusMisdirectedRequest
}

// worded makes a 503 say what is proven, and returns other replies as they are.
func (e *exchange) worded(r *reply) *reply {
	if r.status != http.StatusServiceUnavailable || r.isOfRow() || e.forwarded.is() { // the first worker words it
		return r
	}
	conclusion := nothingAccepted
	switch {
	case len(e.states) > 0:
		conclusion = "the states cannot be read now: "
	case e.known.fetch:
		conclusion = "the answer cannot be fetched now: "
	case e.known.keyed:
		conclusion = "this request was not accepted, but an earlier one with its key may have been, so keep the key: "
	}
	return unavailable(r.outcome, conclusion, r.reason, "; "+trySoon)
}

// uncertain is the answer when there is none of the owner. A worker that has forwarded the request does not give it to the client, but asks
// again.
func (e *exchange) uncertain(why error) *reply {
	switch {
	case e.mayAnswerLater():
		r := e.later()
		if e.forwarded.is() {
			r.outcome = outcomeUnknown // the status tells the other worker that the message is committed
		}
		return r
	case !e.known.inDoubt():
		return e.worded(again(outcomeMoving, why.Error()))
	case errors.Is(why, errTooLate):
		return fault(outcomeUnknown, http.StatusGatewayTimeout, fmt.Sprintf("the message was perhaps accepted: %v, so it may count twice if you repeat it", why))
	case e.known.keyed:
		return fault(outcomeUnknown, http.StatusGatewayTimeout, fmt.Sprintf("the message was perhaps accepted: %v; repeat the request with its Idempotency-Key", why))
	}
	return fault(outcomeUnknown, http.StatusGatewayTimeout,
		fmt.Sprintf("the message was perhaps accepted: %v; the request has no Idempotency-Key, so it may count twice if you repeat it", why))
}

// checkRepeatable has to be called before each attempt. Only its row keeps a message from counting twice, and the row expires. When it may be
// gone by the time that an attempt arrives, the exchange stops sending the message, and only asks for the answer.
func (e *exchange) checkRepeatable() error {
	if e.message == nil || !e.known.perhaps || time.Since(e.began) <= e.keep/2 {
		return nil
	}
	if e.known.keyed && !e.known.accepted { // the row of the key may be that of another body
		return errTooLate
	}
	e.message, e.body = nil, nil
	return nil
}
