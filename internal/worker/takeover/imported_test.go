package takeover

import (
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// A worker was started before the import of a savepoint, and gets its partitions when that was killed. It must not write a barrier: the
// import could not be repeated.
func TestNoPartitionRunsWithAPartOfASavepoint(t *testing.T) {
	virtual.Test(t, testNoPartitionRunsWithAPartOfASavepoint)
}

func testNoPartitionRunsWithAPartOfASavepoint(t *testing.T) {
	l := newLab(t)
	w := l.start(reader("a", module.StartEarliest))
	journal := topics.RescaleJournal("app")
	if _, err := l.admin.CreateTopic(t.Context(), topics.ImportPartitions, 1, nil, journal); err != nil {
		t.Fatal(err)
	}
	if err := w.takeOver(); err == nil || !strings.Contains(err.Error(), "the import of a savepoint into the application is incomplete") || w.barriers > 0 {
		t.Fatalf("the take-over ended with %v after %d barriers", err, w.barriers)
	}
	if _, err := l.admin.DeleteTopic(t.Context(), journal); err != nil {
		t.Fatal(err)
	}
	w.mustTakeOver()
}
