package topics_test

import (
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

func TestTheTopicOfRunsIsPlannedIfItIsAskedForOrExists(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		admin, _ := secured(t, false, "names")
		for i, step := range []struct{ workflows, want bool }{{false, false}, {true, true}, {false, true}} {
			p, err := topics.New(wait.Context(t), admin.cl, app("names"), topics.Options{Optional: true, Workflows: step.workflows})
			if err == nil {
				err = p.Create(wait.Context(t), admin.cl)
			}
			if err != nil {
				t.Fatal(err)
			}
			if runs, _ := p.Topic(topics.RoleRuns); runs.Exists != step.want {
				t.Errorf("step %d: the plan has %+v", i, runs)
			}
		}
	})
}
