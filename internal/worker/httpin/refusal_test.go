package httpin

import (
	"net/http"
	"strings"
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

// Workers of 0.9.0 write these phrases, and search for them, during a rolling upgrade.
func TestRefusalsKeepTheirPhrases(t *testing.T) {
	t.Parallel()
	for _, detail := range []string{"nothing was accepted: it starts; try again in a second", "this request was not accepted: it starts: try again"} {
		got := &reply{outcome: outcomeMoving, body: []byte(`{"detail":"` + detail + `"}`)}
		if got.parseDetail(); got.reason != "it starts" {
			t.Errorf("%q has the reason %q", detail, got.reason)
		}
	}
	const want = `"detail":"function a/b does not take the message: cents is missing"`
	if got := invalidMessage("a/b", "cents is missing").body; !strings.Contains(string(got), want) {
		t.Errorf("%s lacks %s", got, want)
	}
}
