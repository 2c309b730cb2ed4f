package runs

import (
	"strconv"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

func TestNeitherRetriesNorOtherWorkflowsPushAFailureOut(t *testing.T) {
	var ends recentEnds
	ends.add(&workflow.Row{Function: "t/a", ID: "first", Unexpected: true, Time: time.Now().Add(-time.Minute)})
	for i := range 4 * control.MostFailedRuns {
		ends.add(&workflow.Row{Function: "t/a", ID: strconv.Itoa(i), Epoch: 1, Time: time.Now()})
		ends.add(&workflow.Row{Function: "t/b", ID: strconv.Itoa(i), Unexpected: true, Time: time.Now()})
	}
	if kept := len(ends.byFunction["t/b"]); kept > 3*control.MostFailedRuns {
		t.Errorf("%d ends are in memory", kept)
	}
	failed := map[string]int{}
	for _, row := range ends.list() {
		if row.Unexpected {
			failed[row.Function]++
		}
	}
	if failed["t/a"] != 1 || failed["t/b"] != control.MostFailedRuns {
		t.Errorf("the failures are %v", failed)
	}
}

func TestAFailureIsRecentForAnHour(t *testing.T) {
	var ends recentEnds
	ends.add(&workflow.Row{ID: "old", Unexpected: true, Time: time.Now().Add(-61 * time.Minute)})
	ends.add(&workflow.Row{ID: "new", Unexpected: true, Time: time.Now().Add(-45 * time.Minute)})
	if rows := ends.list(); len(rows) != 1 || rows[0].ID != "new" {
		t.Errorf("the recent failures are %v", rows)
	}
}

func TestAFailureThatAReleasedWorkerHasRecordedCanBeUnexpected(t *testing.T) {
	row := workflow.Row{State: workflow.Failed, Reason: "the step save failed in attempt 3: OSError"}
	if !parse(entry{Run: &row}.record("runs", "key", time.Now())).Run.Unexpected {
		t.Error("the failure of a step counts as the application's own")
	}
}
