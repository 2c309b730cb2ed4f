package state

import (
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"
)

func TestALeaderEpochCountsOnlyWithItsPosition(t *testing.T) {
	o := inMemory()
	s := mustOpen(t, o)
	stored := at(5)
	stored.LeaderEpoch = 7
	mustApply(t, s, Change{Partition: 0, Rows: []Row{row("k", "v")}, Position: stored}, Change{Partition: 1, Position: stored})
	if err := dbOf(s).Set(positionKey(1), appendPosition(nil, at(9)), pebble.NoSync); err != nil { // as a released version moves a position
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = mustOpen(t, o)
	if got := s.Positions(); len(got) != 2 || got[0].LeaderEpoch != 7 || got[1].LeaderEpoch != 0 || got[1].Offset != 9 {
		t.Errorf("the positions are %+v", got)
	}
	if rows := dump(t, s, 0, nil, nil, 0); !slices.Equal(rows, []string{"k=v"}) {
		t.Errorf("the rows are %q", rows)
	}
}
