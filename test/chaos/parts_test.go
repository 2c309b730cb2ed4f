package main

import (
	"slices"
	"testing"
)

func TestTheSimulationKeepsItsSeedsAndGetsNewOnes(t *testing.T) {
	one, other := simulationBatches(1), simulationBatches(770311)
	want := []string{"-sim.first 181 -sim.runs 20", "-sim.first 201 -sim.runs 20", "-clock.real"}
	if one[0] != "-sim.first 1 -sim.runs 20" || !slices.Equal(one[9:], want) {
		t.Errorf("the batches of seed 1 are %q", one)
	}
	if !slices.Equal(one[:10], other[:10]) || other[10] != "-sim.first 770511 -sim.runs 20" {
		t.Errorf("the batches of seed 770311 are %q", other)
	}
}
