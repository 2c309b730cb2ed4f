package main

import (
	"bytes"
	"encoding/xml"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestSpreadTakesQuantilesOfUnsortedLatencies(t *testing.T) {
	var all []time.Duration
	for i := range 1000 {
		all = append(all, time.Duration((i*7)%1000+1)*time.Millisecond)
	}
	s := newSpread(all)
	if s.P50 != 501 || s.P90 != 901 || s.P99 != 991 || s.Max != 1000 || s.Count != 1000 {
		t.Fatalf("%+v", s)
	}
	if newSpread(nil) != nil {
		t.Fatal("a spread of nothing")
	}
}

func TestMedianKeepsTheProblemsOfAllRuns(t *testing.T) {
	m := median([]result{{PerSecond: 30}, {PerSecond: 10, Problems: []string{"lost"}}, {PerSecond: 20}})
	if m.PerSecond != 20 || len(m.Problems) != 1 {
		t.Fatalf("%+v", m)
	}
}

func TestStatIsReadBehindANameWithBlanksAndParentheses(t *testing.T) {
	group, cpu, err := parseStat("71 (a) (b c) S 1 70 70 0 -1 4194560 1 2 3 4 150 50 7 3 20 0 9 0")
	if err != nil || group != 70 || cpu != 2100*time.Millisecond {
		t.Fatalf("group %d, cpu %v, %v", group, cpu, err)
	}
	if _, _, err := parseStat("71 (a) S 1"); err == nil {
		t.Fatal("a short text was accepted")
	}
}

func TestLedgerTellsWhoUsedWhat(t *testing.T) {
	busy, all, err := parseMachine("cpu  10 20 30 400 40 5 6 7 1 1\ncpu0 1\n")
	if err != nil || busy != 780*time.Millisecond || all != 5180*time.Millisecond {
		t.Fatalf("busy %v of %v, %v", busy, all, err)
	}
	if _, _, err := parseMachine("intr 1"); err == nil {
		t.Fatal("another line was accepted")
	}
	const ms = time.Millisecond
	before := ledger{process: 0, function: 10 * ms, broker: 100 * ms, self: 5 * ms, busy: 1000 * ms, all: 2000 * ms}
	after := ledger{process: 60 * ms, function: 30 * ms, broker: 110 * ms, self: 10 * ms, busy: 1295 * ms, all: 3000 * ms, peakRSS: 1 << 21}
	var res result
	after.enter(&res, before, 1000, 20*ms)
	if res.CPUMicros != 40 || res.FunctionMicros != 20 || res.BrokerMicros != 10 || res.PeakRSSMiB != 2 || res.Others != 0.2 {
		t.Fatalf("%+v", res)
	}
}

// sample is a table with the bare loop, and a worker whose results are all right but one.
func sample() table {
	return table{
		{Scenario: "drain", System: plain, Title: "bare loop", PerSecond: 100, CPUMicros: 40},
		{Scenario: "drain", System: "worker", Title: "statefun-kafka", PerSecond: 250, CPUMicros: 10, PeakRSSMiB: 340},
		{Scenario: "distinct", System: plain, Title: "bare loop", PerSecond: 100, CPUMicros: 40},
		{Scenario: "distinct", System: "worker", Title: "statefun-kafka", PerSecond: 900, CPUMicros: 10, Problems: []string{"lost"}},
		{Scenario: "latency-200", System: "worker", Title: "statefun-kafka <&>", Latency: newSpread([]time.Duration{4e6, 5e6, 6e6})},
		{Scenario: "latency-200", System: plain, Latency: newSpread([]time.Duration{3e6})},
		{Scenario: "drain", System: streams, PerSecond: 250},
		{Scenario: "distinct", System: streams, PerSecond: 100},
	}
}

func TestGoalsAreHeldAgainstRightResultsOnly(t *testing.T) {
	var got []string
	for _, g := range sample().goals() {
		got = append(got, strings.ReplaceAll(g.String(), "\t", " "))
	}
	want := []string{
		"drain, worker: records/s ≥ 1.1 × Kafka Streams 1 missed",
		"latency-200, worker: p99 ≤ 2.5 × bare 2 met",
		"resident memory, highest of the drains ≤ 400 MiB 340 met",
	}
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		t.Fatalf("goals\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestTroubleMayMoveTheOthersByAQuarter(t *testing.T) {
	at := func(p50, p99 float64) *spread { return &spread{P50: p50, P99: p99} }
	results := table{{Scenario: "hang", System: "worker", Pressure: &pressure{Before: at(4, 20), During: at(5, 26), After: at(4, 20)}}}
	var got []string
	for _, g := range results.goals() {
		got = append(got, strings.ReplaceAll(g.String(), "\t", " "))
	}
	want := "hang: p50 of the others ≤ 1.25 × before 1.25 met\nhang: p99 of the others ≤ 1.25 × before 1.3 missed"
	if strings.Join(got, "\n") != want {
		t.Fatalf("goals\n%s\nwant\n%s", strings.Join(got, "\n"), want)
	}
	lessMoved := result{Scenario: "hang", Pressure: &pressure{Before: at(3, 80), During: at(3, 40)}}
	moreMoved := result{Scenario: "hang", Pressure: &pressure{Before: at(3, 5), During: at(9, 10)}}
	// By how far the others moved in each run, not by how fast the machine was in it.
	if m := median([]result{lessMoved, results[0], moreMoved}); m.Pressure.During.P99 != 26 {
		t.Fatalf("the middle of three has %v ms", m.Pressure.During.P99)
	}
}

func TestEachPromiseAboutTimeHasAVerdict(t *testing.T) {
	results := table{
		{Scenario: "restart", System: "worker", FirstOutput: 2.5, PerSecond: 300_000},
		{Scenario: timersName, System: inProcess, Latency: &spread{P99: 400}},
		{Scenario: "hang", System: "worker", Pressure: &pressure{During: &spread{Max: 50}}},
		{Scenario: "states", System: "worker", Pressure: &pressure{During: &spread{Max: 3500}}},
		{Scenario: "stop", System: "worker", Seconds: 0.1},
		{Scenario: "stop-stalled", System: "worker", Seconds: 8.5},
	}
	var got []string
	for _, g := range results.goals() {
		got = append(got, strings.ReplaceAll(g.String(), "\t", " "))
	}
	want := `restart on its folder: first committed record ≤ 2 s 2.5 missed
restart on an empty folder: rows replayed ≥ 200 thousand a second 300 met
delayed messages: p99 of lateness ≤ 1 s 0.4 met
hang: longest wait of the others ≤ 3 s 0.05 met
states: longest wait of the others ≤ 3 s 3.5 missed
stop: signal to exit ≤ 10 s 0.1 met
stop-stalled: signal to exit ≤ 8 s 8.5 missed`
	if strings.Join(got, "\n") != want {
		t.Fatalf("goals\n%s\nwant\n%s", strings.Join(got, "\n"), want)
	}
}

func TestBusyMachineProvesNoGoal(t *testing.T) {
	results := sample()
	results.find("drain", streams).Others = 0.4 // Kafka Streams was held up: the ratio flatters the worker
	for _, g := range results.goals() {
		want := strings.HasPrefix(g.Name, "drain")
		if g.Busy != want || strings.Contains(g.String(), "not proven") != want {
			t.Errorf("%s: busy %v, want %v", g, g.Busy, want)
		}
	}
	r := report{Results: results[1:2], Goals: []goal{{Met: true, Busy: true}}}
	if r.good(true) || !r.good(false) {
		t.Error("strict must not pass on a busy machine")
	}
}

func TestWrongOutputsMakeTheRunBad(t *testing.T) {
	r := report{Results: sample()}
	r.Goals = r.Results.goals()
	if r.good(false) {
		t.Fatal("good with lost outputs")
	}
	r.Results = r.Results[:2]
	if !r.good(false) || r.good(true) {
		t.Fatal("a missed goal counts with strict only")
	}
}

func TestTableNamesRatioAndVerdict(t *testing.T) {
	r := report{Results: sample(), Machine: "m"}
	var out bytes.Buffer
	if err := r.writeText(&out, scenarios(options{})); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"2.50", "exact", "WRONG: lost"} {
		if !strings.Contains(out.String(), want) {
			t.Fatalf("%q is not in\n%s", want, out.String())
		}
	}
}

func TestPlotsAreWellFormed(t *testing.T) {
	dir := t.TempDir()
	r := report{Results: sample(), Machine: "m", Kafka: "4"}
	r.Results = append(r.Results, result{Scenario: "rolling", System: "worker", Timeline: &timeline{From: -2, Step: 0.1, Waits: []float64{3, 900}, Marks: []float64{0}}})
	if err := r.writePlots(dir, scenarios(options{})); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"peers-throughput.svg", "cpu.svg", "latency-200.svg", "rolling.svg"} {
		b, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		for d := xml.NewDecoder(bytes.NewReader(b)); ; {
			if _, err := d.Token(); errors.Is(err, io.EOF) {
				break
			} else if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
		}
	}
}

func TestUnknownNamesAreRefused(t *testing.T) {
	name := func(s system) string { return s.Name }
	if got, err := choose(systems(), name, "systems", "worker, floor", ""); err != nil || len(got) != 2 || got[0].Name != plain {
		t.Fatalf("%v, %v", got, err)
	}
	if _, err := choose(systems(), name, "systems", "flor"); err == nil || !strings.Contains(err.Error(), `"flor"`) {
		t.Fatalf("%v", err)
	}
}
