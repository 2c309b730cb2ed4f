package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/bench/record"
)

func TestRestartHasScatteredNewIDsAndAFewOldOnesAfterIt(t *testing.T) {
	const states, batch = 80_000, 10_000
	w := newRestartWorkload(states, batch)
	seen, old := map[uint32]int64{}, 0
	var keys []string
	for seq, id := range w.ids {
		seen[id]++
		if w.rank[seq] != seen[id] || seen[id] > 1 && seq < states+batch {
			t.Fatalf("input %d has the rank %d, and is number %d of its id", seq, w.rank[seq], seen[id])
		}
		old += int(seen[id] - 1)
		keys = append(keys, record.ID(id))
	}
	if len(w.ids) != states+3*batch || old != 2*batch/oldEvery {
		t.Fatalf("%d inputs, %d of them for old ids", len(w.ids), old)
	}
	// Each tenth of the states, in the order of the store, must get about a tenth of the next batch.
	sorted := slices.Sorted(slices.Values(keys[:states]))
	var tenths [10]int
	for _, key := range keys[states : states+batch] {
		at, _ := slices.BinarySearch(sorted, key)
		tenths[at*10/(states+1)]++
	}
	if slices.Min(tenths[:]) < batch/12 {
		t.Fatalf("the new ids fall into the tenths of the old ones as %v", tenths)
	}
}

func TestRestartShowsWhatIsPaidOnceBesideItsGoal(t *testing.T) {
	r := result{Scenario: distinctRestart, System: "worker", Inputs: 1_000_000, Workers: 1, PeakRSSMiB: 400,
		Restart: &restartCosts{FillPerSecond: 90_000, Before: 10, AtOnce: 16, Later: 13}}
	if got, want := restartCostsView.line(nil, &r), "90000\t10.0\t16.0\t1.60\t13.0\t1.30\t3.0\t400\t0"; got != want {
		t.Errorf("the cells are %q, want %q", got, want)
	}
	checkGoals(t, table{r}, "new ids after a restart and its refill, worker: processor time ≤ 1.2 × before 1.3 missed")
}

func TestEachSystemIsHeldAgainstItsOwnEarlierOne(t *testing.T) {
	var results table
	pair := func(scenario, sdk, system, before string, micros, microsBefore float64) {
		results = append(results, result{Scenario: scenario, SDK: sdk, System: system, CPUMicros: micros},
			result{Scenario: scenario, SDK: sdk, System: before, CPUMicros: microsBefore})
	}
	pair("drain", "", inProcess, earlierInProcess, 9, 10)
	pair("distinct", "", inProcess, earlierInProcess, 10, 20)
	pair("distinct", ownGo, "worker", earlier, 14, 25)
	pair("distinct", officialGo, official, earlierOfficial, 66, 60)
	pair("distinct-python-own", cell{own: true}.sdk(), "worker", earlier, 26, 40)
	checkGoals(t, results,
		"drain, in process: processor time ≤ 1.03 × earlier 0.9 met",
		"distinct, in process: processor time ≤ 1.03 × earlier 0.5 met",
		"distinct, own SDK: processor time ≤ 1.03 × earlier 0.56 met",
		"distinct, official SDK: processor time ≤ 1.03 × earlier 1.1 missed",
		"distinct-python-own, own Python SDK: processor time ≤ 1.03 × earlier 0.65 met")
}

func TestTimersAreHeldAgainstThoseOfTheEarlierWorker(t *testing.T) {
	checkGoals(t, table{
		{Scenario: timersAligned, System: "worker", Latency: &spread{P50: 5, P99: 9}},
		{Scenario: timersCrossing, System: "worker", Latency: &spread{P50: 8, P99: 21}},
		{Scenario: timersCrossing, System: earlier, Latency: &spread{P50: 6, P99: 20}},
	}, "timers-crossing: p50 of lateness ≤ 7 ms 8 missed", "timers-crossing: p99 of lateness ≤ 25 ms 21 met")
}

func checkGoals(t *testing.T, results table, want ...string) {
	t.Helper()
	var got []string
	for _, g := range results.goals() {
		got = append(got, strings.ReplaceAll(g.String(), "\t", " "))
	}
	if !slices.Equal(got, want) {
		t.Errorf("goals\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
