package takeover

import (
	"errors"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestAGuessAtTheStartOfTheChangelogWipesNoCopy(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newLab(t).start(reader("in", module.StartEarliest))
		w.mustTakeOver()
		at := w.env.Store.Positions()[0]
		unmarked := []state.Row{{Key: state.FirstKey()}, {Key: state.StartKey()}} // as released versions leave a copy
		if err := w.env.Store.Apply([]state.Change{{Rows: unmarked, Position: at}}); err != nil {
			t.Fatal(err)
		}
		w.processed(0, row("a", "1"))
		w.deleteBelow(w.env.changelog(), at.Offset)
		guessed, errGuess := w.env.keepsStart(t.Context(), 0, at.Offset, likely)
		replaced, err := w.env.supersedes(t.Context(), 0, at)
		if err = errors.Join(errGuess, err); err != nil || !guessed || replaced {
			t.Errorf("guessed %v, replaced %v: %v", guessed, replaced, err)
		}
	})
}

func TestAnInterruptedFillIsCheckedBeforeItGoesOn(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newLab(t).start(reader("in", module.StartEarliest))
		w.mustTakeOver()
		at := w.env.Store.Positions()[0]
		rows, _ := w.env.Cluster.Count(t.Context(), w.env.changelog(), 0, at.Offset)
		logs, _ := w.env.changelogs(t.Context())
		for compacted, want := range []int64{at.Offset, 0} {
			at.Fill = state.Fill{Began: time.Now().Add(-time.Hour), Rows: rows + int64(compacted)}
			if err := w.env.Store.Apply([]state.Change{{Position: at}}); err != nil {
				t.Fatal(err)
			}
			if from, _, err := w.env.positionIn(t.Context(), logs, 0); err != nil || from != want {
				t.Errorf("with %d rows compacted, the read goes on at %d, want %d: %v", compacted, from, want, err)
			}
		}
	})
}
