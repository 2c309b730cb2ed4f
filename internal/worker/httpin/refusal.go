package httpin

import (
	"bytes"
	"encoding/json"
	"net/http"
	"strings"
)

// A reply of this worker has its reason as a field. A reply of another worker has only its text, which parseDetail reads. Workers of 0.9.0
// search for these phrases during a rolling upgrade, so the phrases must stay as they are.
const (
	// nothingAccepted begins the detail of a 503 when it is proven that the message has no effect, and notAccepted when that holds for one request.
	nothingAccepted = "nothing was accepted: "
	notAccepted     = "this request was not accepted: "
	// tryAgain begins the advice behind the reason of a 503.
	tryAgain = "try again"
	// notTaken is in the detail of a 400 that the function has decided.
	notTaken = " does not take the message: "
)

const (
	trySoon      = tryAgain + " in a second"
	tryElsewhere = trySoon + ", or another worker"
)

// unavailable is a 503 whose detail has a conclusion before the reason, and advice behind it. Both bring their punctuation, and may be empty.
func unavailable(outcome, conclusion, reason, advice string) *reply {
	r := fault(outcome, http.StatusServiceUnavailable, conclusion+reason+advice)
	r.reason = reason
	r.header.Set("Retry-After", "1")
	return r
}

// again is the answer to a request of which nothing was accepted, and which may succeed soon.
func again(outcome, reason string) *reply { return unavailable(outcome, "", reason, "") }

// againOrElsewhere is again for a request that another worker may take at once.
func againOrElsewhere(outcome, reason string) *reply {
	return unavailable(outcome, "", reason, ": "+tryElsewhere)
}

// invalidMessage is the answer when a function has called the message invalid.
func invalidMessage(function, why string) *reply {
	r := fault(outcomeInvalid, http.StatusBadRequest, "function "+function+notTaken+why)
	r.byFunction = true
	return r
}

// parseDetail fills in the fields of a reply that another worker has made. The body may be only the beginning of a long one.
func (r *reply) parseDetail() {
	r.byFunction = r.outcome == outcomeInvalid && bytes.Contains(r.body, []byte(`"detail":"function `)) && bytes.Contains(r.body, []byte(notTaken))
	if r.isOfRow() {
		return
	}
	var p struct{ Detail string }
	_ = json.Unmarshal(r.body, &p) // a reply of another form has no detail
	reason, _, _ := strings.Cut(p.Detail, "; "+tryAgain)
	reason, _, _ = strings.Cut(reason, ": "+tryAgain)
	r.reason = strings.TrimPrefix(strings.TrimPrefix(reason, nothingAccepted), notAccepted)
}
