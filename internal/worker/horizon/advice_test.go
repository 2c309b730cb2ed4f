package horizon

import (
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
)

func TestAdviceFitsThePlaceWhereAFunctionIsDeclared(t *testing.T) {
	a := newAdviser(&module.Module{Endpoints: []module.Endpoint{
		{Functions: module.Pattern{Namespace: "python", Name: "f"}, Wiring: "digest"},
		{Functions: module.Pattern{Namespace: "embedded", Name: "f"}, Transport: module.DefaultTransport(module.TransportInProcess)},
		{Functions: module.Pattern{Namespace: "remote", Name: "f"}},
	}})
	for namespace, want := range map[string][]string{
		"python":   {`backlog_order="time"`, "times_out=[…]", "times_out=[…]", "sends_to=[…]", "sends_to=[…]"},
		"embedded": {`BacklogOrder: "time"`, "Options.Modules", "timesOut", "reaches", "reaches"},
		"remote":   {"backlogOrder: time", "timesOut", "timesOut", "reaches", "reaches"},
	} {
		fn := protocol.TypeName{Namespace: namespace, Name: "f"}
		w := way{from: fn, to: fn}
		for i, advice := range []string{a.onOrder(fn), a.onSlowReply(w), a.onEarlyTimeout(w), a.onUndeclaredWay(w), a.onCycle(fn, []string{"in"})} {
			if !strings.Contains(advice, want[i]) || strings.Contains(advice, "generate") != (namespace == "python") {
				t.Errorf("the advice for %s is %q, want one with %s", fn, advice, want[i])
			}
		}
	}
}
