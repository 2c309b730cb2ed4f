package main

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/bench/record"
)

// eachInput decodes the inputs of a workload, as a system would.
func eachInput[T any](t *testing.T, w *workload, take func(key string, input T)) {
	t.Helper()
	for seq, id := range w.ids {
		var input T
		value, _ := w.value(uint64(seq))
		if err := json.Unmarshal(value, &input); err != nil {
			t.Fatal(err)
		}
		take(record.ID(id), input)
	}
}

func TestTotalsAreExactOnlyIfAFilledMapFindsItsOrders(t *testing.T) {
	type order struct {
		Seq, Cents int
		ID         string
	}
	for _, c := range orderCases(2010) {
		for _, finds := range []bool{true, false} {
			check, seen, counts := newChecker(c.workload()), map[string]bool{}, map[string]int{}
			eachInput(t, check.work, func(key string, o order) {
				if !seen[key+o.ID] {
					seen[key+o.ID] = finds
					counts[key]++
				}
				check.add([]byte(key), fmt.Appendf(nil, `{"seq":%d,"count":%d,"cents":%d}`, o.Seq, counts[key], counts[key]*o.Cents))
			})
			if exact := len(check.problems()) == 0; exact != (finds || c.fill == 0) || len(counts) != c.ids {
				t.Errorf("%s, the map finds orders: %v; %d ids, and the problems %v", c.name, finds, len(counts), check.problems())
			}
		}
	}
}

func TestPythonIsHeldAgainstQuixStreamsAndTheRelease(t *testing.T) {
	if got := planned(t, options{Systems: "floor,earlier", Peers: "streams,quix", Scenarios: "python-hot,drain"}); got !=
		"python-hot quix/ earlier/\ndrain floor/ streams/ earlier/\n" {
		t.Errorf("the plan is %q", got)
	}
	results := table{
		{Scenario: "python-hot", System: "worker", PerSecond: 100}, {Scenario: "python-hot", System: quix, PerSecond: 40},
		{Scenario: "python-hot", System: earlier, PerSecond: 80},
	}
	checkGoals(t, results, "python-hot, worker: records/s ≥ 3 × Quix Streams 2.5 missed")
	if line := drainView.line(results, &results[0]); !strings.HasPrefix(line, "0\t100\t2.50\t1.25\t") {
		t.Errorf("the line is %q", line)
	}
}
