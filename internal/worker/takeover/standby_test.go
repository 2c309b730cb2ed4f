package takeover

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

func TestAStandbyHasWhatTheOwnerCommits(t *testing.T) {
	virtual.Test(t, testAStandbyHasWhatTheOwnerCommits)
}

func testAStandbyHasWhatTheOwnerCommits(t *testing.T) {
	l := newLab(t)
	owner := l.start(reader("a", module.StartEarliest))
	owner.mustTakeOver()
	early, late := row("early", "1"), row("late", "1")
	owner.processed(0, early)

	second := l.start(reader("a", module.StartEarliest))
	var lag atomic.Int64
	lag.Store(-1)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	ended := make(chan error, 1)
	go func() {
		ended <- second.env.Standby([]int32{0}, func(_ int32, rows int64) { lag.Store(rows) }).Run(ctx)
	}()
	await := func(r state.Row) {
		t.Helper()
		wait.Until(t, "the standby to have the row and no lag", func() bool {
			if len(ended) > 0 {
				t.Fatalf("it ended: %v", <-ended)
			}
			return second.has(r) && lag.Load() == 0
		})
	}
	await(early)
	owner.processed(0, late)
	await(late)
	cancel()
	if err := <-ended; err != nil {
		t.Errorf("it was told to end, and ended with %v", err)
	}
}

// As for a take-over: the folder may have the last copy.
func TestAStandbyKeepsStateThatOnlyTheFolderHas(t *testing.T) {
	virtual.Test(t, testAStandbyKeepsStateThatOnlyTheFolderHas)
}

func testAStandbyKeepsStateThatOnlyTheFolderHas(t *testing.T) {
	l := newLab(t)
	w := l.start(reader("a", module.StartEarliest))
	w.mustTakeOver()
	last := w.ahead()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	err := w.env.Standby([]int32{0}, func(int32, int64) {}).Run(ctx)
	if err == nil || !strings.Contains(err.Error(), "Kafka has lost committed state") || !w.has(last) {
		t.Errorf("ended with %v; the row is there: %v", err, w.has(last))
	}
}
