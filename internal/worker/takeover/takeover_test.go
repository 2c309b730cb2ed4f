package takeover

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/changelog"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestWhereATopicIsReadFirst(t *testing.T) {
	for kind, want := range map[module.StartupKind]int64{module.StartEarliest: 0, module.StartLatest: 3, module.StartGroupOffsets: 3} {
		virtual.Subtest(t, string(kind), func(t *testing.T) {
			l := newLab(t)
			l.put(3)
			w := l.start(reader("a", kind))
			w.mustTakeOver()
			if got := w.position("in"); got != want {
				t.Errorf("at %d, want %d", got, want)
			}
			if got := w.position(w.env.mailbox()); got != 0 {
				t.Errorf("the mailbox at %d: messages that were written before this take-over are lost", got)
			}
		})
	}
}

// The place is committed before a record is read. A worker that dies afterwards, and one with an empty folder, find it there,
// and not a later end of the topic.
func TestAStartOutlivesACrash(t *testing.T) { virtual.Test(t, testAStartOutlivesACrash) }

func testAStartOutlivesACrash(t *testing.T) {
	l := newLab(t)
	l.put(3)
	l.start(reader("a", module.StartLatest)).mustTakeOver()
	l.put(4)
	next := l.start(reader("a", module.StartLatest))
	next.mustTakeOver()
	if got := next.position("in"); got != 3 {
		t.Errorf("reading goes on at %d: 4 records came after the start at 3", got)
	}
}

// What is found is worth nothing until it is committed: a worker that dies in between has read nothing, and the next one may
// begin elsewhere.
func TestACrashBeforeTheStartIsCommittedLeavesNothing(t *testing.T) {
	virtual.Test(t, testACrashBeforeTheStartIsCommittedLeavesNothing)
}

func testACrashBeforeTheStartIsCommittedLeavesNothing(t *testing.T) {
	l := newLab(t)
	l.put(3)
	dies := l.start(reader("a", module.StartLatest))
	dies.crash = 2
	if err := dies.takeOver(); !errors.Is(err, context.Canceled) {
		t.Fatalf("ended with %v", err)
	}
	if want := []string{"fence", "barrier", "barrier"}; !slices.Equal(dies.steps, want) {
		t.Errorf("the steps were %v, want %v", dies.steps, want)
	}
	if got := dies.position("in"); got != -1 {
		t.Errorf("the store has a position of %d that the changelog does not have", got)
	}
	l.put(4)
	next := l.start(reader("a", module.StartLatest))
	next.mustTakeOver()
	if got := next.position("in"); got != 7 {
		t.Errorf("reading begins at %d, want 7", got)
	}
}

func TestStateAndPositionComeFromTheChangelog(t *testing.T) {
	virtual.Test(t, testStateAndPositionComeFromTheChangelog)
}

func testStateAndPositionComeFromTheChangelog(t *testing.T) {
	l := newLab(t)
	l.put(5)
	first := l.start(reader("a", module.StartEarliest))
	first.mustTakeOver()
	kept, removed := row("kept", "1"), row("removed", "1")
	first.processed(2, kept, removed)
	first.processed(4, state.Row{Key: removed.Key})
	next := l.start(reader("a", module.StartEarliest))
	next.mustTakeOver()
	if !next.has(kept) || next.has(removed) || next.position("in") != 4 {
		t.Errorf("the row that was kept: %v, the one that was removed: %v, position %d", next.has(kept), next.has(removed), next.position("in"))
	}
	if want := []string{"fence", "barrier"}; !slices.Equal(next.steps, want) {
		t.Errorf("the steps were %v, want %v: there was no start to commit", next.steps, want)
	}
}

// A worker that died in a transaction holds the group's offsets. Nothing may be written before they are known, and the
// transaction ends only when the worker is fenced.
func TestADeadWorkersTransactionIsFencedBeforeAnythingIsWritten(t *testing.T) {
	virtual.Test(t, testADeadWorkersTransactionIsFencedBeforeAnythingIsWritten)
}

func testADeadWorkersTransactionIsFencedBeforeAnythingIsWritten(t *testing.T) {
	l := newLab(t)
	l.put(5)
	dead := l.start(reader("a", module.StartEarliest))
	dead.mustTakeOver()
	dead.processed(2)
	late := row("late", "1")
	dead.open([]*kgo.Record{changelog.Encode("app-changelog", 0, late)}, []transaction.Offset{{Topic: "in", TopicID: dead.env.Plan.IDs()["in"], Offset: 5}})

	next := l.start(reader("a", module.StartEarliest))
	next.env.Fence = func(ctx context.Context, _ string, _ []int32) error {
		if next.steps = append(next.steps, "fence"); len(next.steps) < 3 {
			return nil // as long as the group takes the dead worker for a live one
		}
		return dead.env.Finisher.Fence(ctx, dead.producer.ID, transaction.Scope{})
	}
	next.mustTakeOver()
	if want := []string{"fence", "fence", "fence", "barrier"}; !slices.Equal(next.steps[:4], want) {
		t.Errorf("the steps were %v, want %v", next.steps, want)
	}
	if got := next.position("in"); got != 2 || next.has(late) {
		t.Errorf("position %d, want 2; what the dead worker did not commit is there: %v", got, next.has(late))
	}
}

// What only a person can decide is refused before the barrier, or with a word on how to go on.
func TestWhatATakeOverRefuses(t *testing.T) {
	for name, c := range map[string]struct {
		before   func(w *worker)
		want     string
		accepted int64 // where reading goes on with AcceptOffsetReset
	}{
		"an offset that somebody has set": {func(w *worker) {
			offsets := kadm.Offsets{}
			offsets.AddOffset("in", 0, 1, -1)
			if err := w.admin.CommitAllOffsets(w.Context(), "app", offsets); err != nil {
				w.Fatal(err)
			}
		}, "group app is at offset 1, the application at 3", 1},
		"records that were deleted unread": {func(w *worker) { w.deleteBelow("in", 4) }, "1 offsets were deleted before they were read", 4},
	} {
		virtual.Subtest(t, name, func(t *testing.T) {
			l := newLab(t)
			l.put(5)
			w := l.start(reader("a", module.StartEarliest))
			w.mustTakeOver()
			w.processed(3)
			c.before(w)
			if err := w.takeOver(); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Fatalf("ended with: %v\nwant: %s", err, c.want)
			}
			if got := w.position("in"); got != 3 {
				t.Errorf("the position became %d although the take-over was refused", got)
			}
			w.env.AcceptOffsetReset = true
			w.mustTakeOver()
			if got := w.position("in"); got != c.accepted {
				t.Errorf("accepted, reading goes on at %d, want %d", got, c.accepted)
			}
		})
	}
}

// The folder may have the last copy of what Kafka has lost. A barrier row would make the log longer and hide the loss.
func TestStateThatOnlyTheFolderHasIsKept(t *testing.T) {
	virtual.Test(t, testStateThatOnlyTheFolderHasIsKept)
}

func testStateThatOnlyTheFolderHasIsKept(t *testing.T) {
	l := newLab(t)
	w := l.start(reader("a", module.StartEarliest))
	w.mustTakeOver()
	last := w.ahead()
	w.steps = nil
	if err := w.takeOver(); err == nil || !strings.Contains(err.Error(), "Kafka has lost committed state") {
		t.Fatalf("ended with: %v", err)
	}
	if !w.has(last) || slices.Contains(w.steps, "barrier") {
		t.Errorf("the row is there: %v; the steps were %v", w.has(last), w.steps)
	}
	w.env.AcceptOffsetReset = true
	w.mustTakeOver()
	if w.has(last) {
		t.Error("the loss was accepted, and the partition still has a row that the changelog does not have")
	}
}

// Two ingresses read one topic, each at its own position. The first one's goes with the group's offset and has the topic's plain
// name; with another first ingress the positions change their names and not their owners.
func TestPositionsStayWithTheirIngressesInAnyOrder(t *testing.T) {
	virtual.Test(t, testPositionsStayWithTheirIngressesInAnyOrder)
}

func testPositionsStayWithTheirIngressesInAnyOrder(t *testing.T) {
	l := newLab(t)
	l.put(5)
	a, b := reader("a", module.StartEarliest), reader("b", module.StartLatest)
	w := l.start(a)
	w.mustTakeOver()
	w.processed(2)
	swapped := l.start(b, a)
	swapped.mustTakeOver()
	if first, second := swapped.position("in"), swapped.position("test/a:in"); first != 5 || second != 2 {
		t.Errorf("b reads from %d, want 5; a from %d, want 2", first, second)
	}
}
