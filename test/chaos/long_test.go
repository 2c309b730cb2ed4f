package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
)

// playLong makes a short run with one long fault. TestShortRunsAreGood has topics-deleted, and those without a test are left to make chaos.
func playLong(t *testing.T, name, brokers string) figures {
	r := playShort(t, 1, 1, "--fleet", fleetCommand, "--rate", "30", "--brokers", brokers, "--faults", name)
	if r.Faults[name] != 1 || r.Totals.Restored == 0 {
		t.Errorf("the faults were %v, and %d rows were restored; want %s and some rows", r.Faults, r.Totals.Restored, name)
	}
	return r.Totals
}

func TestOutputComesOnceThoughKafkaLeavesOutMarkers(t *testing.T) {
	if f := playLong(t, "leaderless-egress", realkafka.Version4+"x3"); f.Commits+f.Aborts == 0 {
		t.Error("no worker has found a marker that Kafka left out")
	}
}

func TestWorkersOutliveTheirLateRequests(t *testing.T) {
	playLong(t, "late-requests", realkafka.Version4)
}

func TestTheWholeSuiteHasEveryLongAndIsolatedFaultOnTheNewestKafka(t *testing.T) {
	for seed := 1; seed <= 50; seed++ {
		first, err := parseFlags([]string{"--all", "--seed", fmt.Sprint(seed)})
		if err != nil {
			t.Fatal(err)
		}
		all, err := parts(first)
		if err != nil {
			t.Fatal(err)
		}
		var plans []plan
		for _, o := range all {
			plans = append(plans, plansOn(realkafka.Version4, o)...)
		}
		for _, f := range slices.Concat(longFaults, isolatedFaults, namedFaults) {
			if !slices.ContainsFunc(plans, func(p plan) bool { return p.has(f.name) }) {
				t.Errorf("the suite from seed %d lacks %s", seed, f.name)
			}
		}
	}
}

func plansOn(version string, o options) (plans []plan) {
	s := suite{options: o}
	for i, k := range o.kinds {
		for n, to := o.runsOn(i); n < to && k.version == version; n++ {
			plans = append(plans, s.plan(n, k))
		}
	}
	return plans
}

func TestLeadersMoveAmongAllReplicasThoughMetadataShowsFewer(t *testing.T) {
	h := hazard{run: &run{cluster: &cluster{kind: kind{brokers: 3}}}, random: rand.New(rand.NewPCG(1, 1))}
	details := map[topicPartition]kadm.PartitionDetail{}
	for p := range int32(20) {
		details[topicPartition{"t", p}] = kadm.PartitionDetail{Leader: 2, Replicas: []int32{2, 3}}
	}
	order := h.drawOrder(details)
	if len(order) == 0 {
		t.Error("no partition is to move")
	}
	for tp, brokers := range order {
		if len(brokers) != 3 || brokers[2] != 2 {
			t.Errorf("partition %d is to have the replicas %v, want three with its leader last", tp.partition, brokers)
		}
	}
}
