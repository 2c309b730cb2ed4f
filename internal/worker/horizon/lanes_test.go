package horizon

import (
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/horizon/topology"
)

func TestAFunctionBehindACycleWaitsForTheHopOfTheReply(t *testing.T) {
	order, check, bill := protocol.TypeName{Name: "order"}, protocol.TypeName{Name: "check"}, protocol.TypeName{Name: "bill"}
	for hops, reaches := range map[int][]protocol.TypeName{2: {check, bill}, 3: {check, bill, order}} {
		g := New(Config{}).arrival
		g.wait, g.Graph = time.Minute, topology.Graph{Topics: []topology.Topic{{Name: "payments", Targets: []protocol.TypeName{order}, Reaches: reaches}}}
		if l := g.termsOfFunction(bill); l.rounds != hops || l.through.hops != hops {
			t.Errorf("with reaches %v, %d rounds and %d hops are awaited, want %d", reaches, l.rounds, l.through.hops, hops)
		}
	}
}

func TestATimeoutLeavesOutItsReplierAlsoIfRecordsChooseTheirTargets(t *testing.T) {
	order, check, quote := protocol.TypeName{Name: "order"}, protocol.TypeName{Name: "check"}, protocol.TypeName{Name: "quote"}
	g := New(Config{}).arrival
	g.wait, g.Graph = time.Minute, topology.Graph{
		Topics:   []topology.Topic{{Name: "routed", Reaches: []protocol.TypeName{check, quote, order}}},
		TimesOut: map[protocol.TypeName][]protocol.TypeName{order: {quote}},
	}
	ofOrder, ofCheck := g.termsOfFunction(order).through, g.termsOfFunction(check).through
	if ofOrder.follows(quote) || !ofOrder.follows(check) || !ofCheck.follows(quote) || ofOrder.measure == ofCheck.measure {
		t.Errorf("the order waits for %q, and the check for %q", ofOrder.measure, ofCheck.measure)
	}
}
