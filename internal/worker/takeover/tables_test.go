package takeover

import (
	"fmt"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// table is an ingress that reads the topic as a table, for a function of each letter.
func table(startup module.StartupKind, functions string) module.Ingress {
	in := reader("in", startup)
	in.Routed, in.Topics[0].First, in.Topics[0].Startup = false, true, in.Startup
	in.Topics[0].ValueType = "test/Row"
	for name := range strings.SplitSeq(functions, "") {
		in.Topics[0].Targets = append(in.Topics[0].Targets, protocol.TypeName{Namespace: "test", Name: name})
	}
	return in
}

// readFor returns a cluster whose table has three rows, of which the functions have got some.
func readFor(t *testing.T, startup module.StartupKind, functions string, rows int64) *lab {
	l := newLab(t)
	w := l.start(table(startup, functions))
	w.mustTakeOver()
	l.put(3)
	w.processed(rows)
	return l
}

func TestANewFunctionOfATableThatWasReadIsRefusedUntilAnOperatorDecides(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := readFor(t, module.StartEarliest, "a", 3)
		for range 2 {
			if err := l.start(table(module.StartEarliest, "ab")).takeOver(); !strings.Contains(fmt.Sprint(err), "test/b would lack the rows of the table in") {
				t.Fatalf("got %v, want a refusal", err)
			}
		}
		w := l.start(table(module.StartEarliest, "ab"))
		w.env.AcceptOffsetReset = true
		w.mustTakeOver()
		for _, functions := range []string{"ab", "a", "ba"} { // as in a rolling restart that removes a function
			w = l.start(table(module.StartEarliest, functions))
			if w.mustTakeOver(); w.position("in") != 3 {
				t.Errorf("the table of %s goes on at %d, want 3", functions, w.position("in"))
			}
		}
	})
}

func TestAFunctionJoinsATableOfWhichItMissesNothing(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		readFor(t, module.StartEarliest, "a", 0).start(table(module.StartEarliest, "ab")).mustTakeOver()
		readFor(t, module.StartLatest, "a", 3).start(table(module.StartLatest, "ab")).mustTakeOver()
	})
}

func TestInDevelopmentATableIsReadAgainForANewFunction(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := readFor(t, module.StartEarliest, "a", 3).start(table(module.StartEarliest, "ab"))
		w.env.Plan.AcceptLoss = true
		if w.mustTakeOver(); w.position("in") != 0 {
			t.Errorf("the table goes on at %d, want 0", w.position("in"))
		}
	})
}
