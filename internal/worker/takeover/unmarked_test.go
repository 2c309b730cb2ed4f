package takeover

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/changelog"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// The rescale of 0.1.0 clears the topic id in the progress row of the mailbox, and leaves its
// transaction as it was. A cluster without topic ids has the same row without any rescale.
func TestAMailboxWithoutATopicIDIsRetiredOnlyIfThereAreNewerTopics(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newLab(t).start(reader("in", module.StartEarliest))
		w.mustTakeOver()
		clearID := func() {
			cleared := state.Row{Key: state.ProgressKey("app-mailbox", 0), Value: state.AppendProgress(nil, state.Progress{Transaction: "w/n/1"})}
			w.transact([]*kgo.Record{changelog.Encode("app-changelog", 0, cleared)}, nil)
		}
		clearID()
		w.mustTakeOver()

		clearID()
		if created, err := w.admin.CreateTopics(t.Context(), 3, 1, nil, "app-changelog-g2", "app-mailbox-g2"); err != nil || created.Error() != nil {
			t.Fatal(err, created.Error())
		}
		if err := w.takeOver(); !errors.Is(err, ErrRescaled) {
			t.Errorf("the take-over has ended with %v, want %v", err, ErrRescaled)
		}
	})
}

// A changelog of 0.5.0 or earlier has no row that says where its state begins. Compaction may remove
// the barriers before that place, so the mark has to name the first other row.
func TestAChangelogWithoutAMarkBeginsAtItsFirstState(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newLab(t).start(reader("in", module.StartEarliest))
		barrier := state.Row{Key: state.BarrierKey(), Value: state.AppendBarrier(nil, state.Barrier{Owner: "w", Transaction: "w/n/1"})}
		var records []*kgo.Record
		for _, r := range []state.Row{barrier, row("a", "1"), row("b", "2")} {
			records = append(records, changelog.Encode("app-changelog", 0, r))
		}
		w.transact(records, nil)
		w.mustTakeOver()
		if got, err := changelog.BeginningOf(w.env.Store, 0); err != nil || got != (changelog.Beginning{HasStart: true, Offset: 1}) {
			t.Errorf("the changelog begins at %+v, want only a start at offset 1: %v", got, err)
		}
	})
}

// A progress row of 0.1.0 has no leader epoch. To take it for epoch 0 would find a cut in each log
// whose leader has changed since.
func TestAProgressRowWithoutAnEpochIsComparedByItsPositionAlone(t *testing.T) {
	for transaction, want := range map[string]struct {
		epoch  int32
		offset int64
	}{
		"w/n/1":                {task.UnknownEpoch, 5},
		"w/n/1 leader-epoch=0": {0, 10},
		"w/n/1 leader-epoch=3": {3, 10},
	} {
		source := readSource{progress: state.Progress{Transaction: transaction, Position: 5, Finished: []state.Run{{From: 7, To: 9}}}}
		if got := source.position(); got.Epoch != want.epoch || got.Offset != want.offset {
			t.Errorf("%q: the log is compared with %+v, want %+v", transaction, got, want)
		}
	}
}
