package main

import (
	"strings"
	"testing"
)

func TestARunThatLeftOutAStepHasAWrongResult(t *testing.T) {
	c := newChecker(chains{length: 3, counted: 2}.workload())
	c.add([]byte("id-0"), []byte("33"))
	c.add([]byte("id-1"), []byte("962"))
	const want = `1 outputs missing; 1 × unreadable (run "id-1" has the result "962", want "29824")`
	if got := strings.Join(c.problems(), "; "); got != want {
		t.Errorf("the problems are %q, want %q", got, want)
	}
}

func TestStepsAreHeldAgainstDBOSAndAgainstShorterRuns(t *testing.T) {
	goals := table{
		{Scenario: "steps-100", System: "worker", Steps: &stepCosts{StepMicros: 500}},
		{Scenario: "steps-100", System: dbos, Steps: &stepCosts{StepMicros: 1000}, Others: 0.5},
		{Scenario: "steps-1000", System: "worker", Steps: &stepCosts{StepMicros: 1000}},
	}.goals()
	if len(goals) != 2 || !goals[0].Met || !goals[0].Busy || goals[1].Met || goals[1].Busy {
		t.Errorf("the goals are %v, want one that is met on a busy machine, and one that is missed", goals)
	}
}

func TestDBOSRunsOnlySteps(t *testing.T) {
	got := planned(t, options{SDK: ownGo, Systems: "floor,worker", Peers: "dbos,restate", Scenarios: "start,steps-3"})
	if want := "start floor/own worker/own restate/own\nsteps-3 worker/own restate/own dbos/own\n"; got != want {
		t.Errorf("the plan is\n%swant\n%s", got, want)
	}
}
