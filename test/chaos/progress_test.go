package main

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

func TestProgressIsJudgedByWritesAndNotByTime(t *testing.T) {
	slow, stalled, replacing := span{writes: mostWrites, took: time.Hour}, span{writes: mostWrites + 1}, probe{newProducers: 9}
	for name, c := range map[string]struct {
		probes []probe
		want   string
	}{
		"the plain producer is slow too": {[]probe{{commit: slow, timer: slow}}, ""},
		"one gap":                        {[]probe{{}, {commit: stalled}, {}}, " commit-gap×1"},
		"a late timer":                   {[]probe{{timer: stalled}}, " timer-late×1"},
		"one take-over":                  {[]probe{replacing, replacing, {}}, ""},
		"new producers for each probe":   {slices.Repeat([]probe{replacing}, slowProbes), " producer-replaced×1"},
	} {
		if got := summary(judgeProgress(probe{}, c.probes)); got != c.want {
			t.Errorf("%s: the violations are %q, want %q", name, got, c.want)
		}
	}
}

func TestAFaultIsNotBlamedForWhatAStarvedMachineDoesWithoutIt(t *testing.T) {
	starved := probe{commit: span{writes: 53}, timer: span{writes: 14}, newProducers: 30}
	if found := judgeProgress(starved, slices.Repeat([]probe{starved}, silentProbes)); len(found) > 0 {
		t.Errorf("probes like the baseline have the violations %v", found)
	}
	if found := judgeProgress(starved, []probe{{commit: span{writes: 160}}}); len(found) != 1 {
		t.Errorf("a wait of more than three times the baseline has the violations %v, want one", found)
	}
}

func TestAWaitCountsOnlyTheWritesDuringIt(t *testing.T) {
	var plain plainProducer
	plain.writes.Store(100)
	if got := plain.measure(t.Context(), func() bool { return plain.writes.Add(1) == 103 }); got.writes != 3 {
		t.Errorf("the wait is %#v, want 3 writes", got)
	}
}

func TestEverySeedGivesAWorkerEachIsolatedFaultTwiceOnThreeBrokers(t *testing.T) {
	for seed := 1; seed <= 50; seed++ {
		o, err := parseFlags([]string{"--seed", fmt.Sprint(seed), "--worker", "program"})
		if err != nil {
			t.Fatal(err)
		}
		s, runs := suite{options: o}, map[string]int{}
		for _, b := range batches(o) {
			for n := b.from; n < b.to && b.kind.brokers > 1; n++ {
				p := s.plan(n, b.kind)
				runs[p.Fleet+p.Faults[len(p.Faults)-1].Kind]++
			}
		}
		for _, f := range isolatedFaults {
			if n := runs[fleetCommand+f.name]; n < 2 {
				t.Errorf("the suite from seed %d has %s in %d runs", seed, f.name, n)
			}
		}
	}
}
