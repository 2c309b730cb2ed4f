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
		{Functions: module.Pattern{Namespace: "served", Name: "f"}, Wiring: "digest"},
		{Functions: module.Pattern{Namespace: "run", Name: "f"}, Wiring: "digest", Transport: module.DefaultTransport(module.TransportInProcess)},
		{Functions: module.Pattern{Namespace: "embedded", Name: "f"}, Transport: module.DefaultTransport(module.TransportInProcess)},
		{Functions: module.Pattern{Namespace: "remote", Name: "f"}},
	}})
	inGo := []string{"sf.ByTime", "sf.TimesOut", "in Go, its fields", "sf.TimesOut"}
	for namespace, want := range map[string][]string{
		"python":   {`backlog_order="time"`, "times_out=[…]", "sends_to=[…]", "sends_to=[…]"},
		"served":   inGo,
		"run":      inGo,
		"embedded": {`BacklogOrder: "time"`, "Options.Modules", "reaches", "reaches"},
		"remote":   {"backlogOrder: time", "timesOut", "reaches", "reaches"},
	} {
		fn := protocol.TypeName{Namespace: namespace, Name: "f"}
		w := way{from: fn, to: fn}
		for i, advice := range []string{a.onOrder(fn), a.onSlowReply(w), a.onUndeclaredWay(w), a.onCycle(fn, []string{"in"})} {
			if !strings.Contains(advice, want[i]) || strings.Contains(advice, "generate") != (namespace != "embedded" && namespace != "remote") {
				t.Errorf("the advice for %s is %q, want one with %s", fn, advice, want[i])
			}
		}
	}
}
