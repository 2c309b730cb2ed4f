package failures

import (
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/worker/calls"
	"github.com/statefun-kafka/statefun-kafka/invoker"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// otherModule is the loop of a worker whose module lacks the topic of each call.
type otherModule struct{ Loop }

func (otherModule) Undeclared(*calls.Call) (string, bool) { return "orders", true }

func TestARecordOfAnotherReleaseWaitsForAFunctionInTheProcess(t *testing.T) {
	h, c := &Handler{Loop: otherModule{}}, &calls.Call{}
	c.Spec = &module.Endpoint{Wiring: "w1", Transport: module.Transport{Kind: module.TransportInProcess}}
	if s, differs := h.differs(c, &invoker.Error{Kind: invoker.KindInvalidMessage}); !differs || s.Topic != "orders" {
		t.Errorf("the record does not wait for the deployment: %v, %v", s, differs)
	}
}
