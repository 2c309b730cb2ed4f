package httpin

import (
	"net/http"
	"testing"
)

func TestAnotherWorkerReadsARefusalAsItWasWritten(t *testing.T) {
	t.Parallel()
	for _, sent := range []*reply{
		noRoom(), again(outcomePending, "it is busy"), againOrElsewhere(outcomeMoving, "it starts"), new(exchange).worded(noRoom()),
		fault(outcomeInvalid, http.StatusBadRequest, "the body is not JSON"), invalidMessage("a/b", "cents is missing"),
	} {
		got := &reply{outcome: sent.outcome, status: sent.status, body: sent.body}
		got.parseDetail()
		if got.byFunction != sent.byFunction || !sent.isOfRow() && got.reason != sent.reason {
			t.Errorf("%s is read as %q, by the function: %t", sent.body, got.reason, got.byFunction)
		}
	}
}
