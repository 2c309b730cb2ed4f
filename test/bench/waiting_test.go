package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/bench/servicetime"
)

func TestPossibleDealsIDsToFreeCalls(t *testing.T) {
	// Ids 0, 1, 0, 2: two calls at once take id 0 with 2 s and then nothing, id 1 and then id 2 with 1 s each.
	w := &workload{ids: []uint32{0, 1, 0, 2}, rank: []int64{1, 1, 2, 1}}
	profile := servicetime.Profile{Wait: 1000}
	for allowed, want := range map[int]time.Duration{1: 4 * time.Second, 2: 2 * time.Second, 100: 2 * time.Second} {
		if got := possible(w, profile, allowed); got != want {
			t.Errorf("%d calls take %v, want %v", allowed, got, want)
		}
	}
}

func TestEveryCellHasWorkForTheWholeTime(t *testing.T) {
	o := options{waitingOptions: waitingOptions{CellFor: 20 * time.Second}}
	for _, c := range cells() {
		if !c.waits {
			continue
		}
		records := c.records(o)
		work := c.work
		work.ThenFrom = work.ThenFrom * uint64(records) / 100
		if best := possible(newWorkload(records, records/c.each), work, allowedCalls); best < o.CellFor*9/10 || best > 2*o.CellFor {
			t.Errorf("%s: %d records take %v at best", c.name, records, best)
		}
	}
}

func TestARunThatEndsEarlyMayMissOutputs(t *testing.T) {
	c := newChecker(newWorkload(3, 3))
	if len(c.problems()) != 1 {
		t.Fatalf("problems %q, want the missing outputs", c.problems())
	}
	c.partial = true
	if len(c.problems()) != 0 {
		t.Fatalf("problems %q, want none", c.problems())
	}
}

func TestWaitingFunctionsArePlotted(t *testing.T) {
	dir := t.TempDir()
	name := waitingPrefix + "go-2s"
	r := report{Results: table{{Scenario: name, System: "worker", Title: "statefun-kafka", PerSecond: 500, Ideal: 512}}}
	if err := r.writePlots(dir, nil); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(dir, "waiting.svg"))
	if err != nil || !strings.Contains(string(text), "1,024 calls could") {
		t.Fatalf("%v: %s", err, text)
	}
	if goals := r.Results.goals(); len(goals) != 1 || !goals[0].Met {
		t.Fatalf("goals %v", goals)
	}
}

func TestEarlierReportsAreShownTogether(t *testing.T) {
	var files []string
	for i, name := range []string{"drain", "hops"} {
		r := report{Machine: fmt.Sprint("machine ", i), Results: table{{Scenario: name, System: "worker", PerSecond: 1}}}
		path := filepath.Join(t.TempDir(), name)
		f, err := os.Create(path)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(r.writeJSON(f), f.Close()); err != nil {
			t.Fatal(err)
		}
		files = append(files, path)
	}
	all, err := merge(files)
	if err != nil || all.Machine != "machine 0" || len(all.Results) != 2 || all.Results[1].Scenario != "hops" {
		t.Fatalf("%+v, %v", all, err)
	}
	if _, err := merge([]string{"nowhere"}); err == nil {
		t.Fatal("a missing report was read")
	}
}
