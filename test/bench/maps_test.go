package main

import (
	"slices"
	"testing"
)

func TestAMapWhoseCostGrowsMissesItsGoals(t *testing.T) {
	results := table{
		{Scenario: mapSmall, System: "worker", Change: &changeCosts{Micros: 1000, BacklogMicros: 100}},
		{Scenario: mapLarge, System: "worker", PeakRSSMiB: 200, Change: &changeCosts{ChangelogBytes: 500, HTTPBytes: 3001, Micros: 1200, BacklogMicros: 300}},
		{Scenario: mapQueue, System: "worker", Parts: []busyPart{{50, 100}, {60, 100}, {70, 100}}},
		{Scenario: mapExpiring, System: "worker", Parts: []busyPart{{50, 200}, {50, 300}, {50, 400}}},
	}
	var missed []string
	for _, g := range results.goals() {
		if !g.Met {
			missed = append(missed, g.Name)
		}
	}
	want := []string{
		"map-large: a change, over HTTP", "map-large: processor time, in a backlog",
		"map-queue: processor time of the last part", "map-expiring: rows of the last part",
	}
	if !slices.Equal(missed, want) {
		t.Errorf("the missed goals are %q, want %q", missed, want)
	}
}
