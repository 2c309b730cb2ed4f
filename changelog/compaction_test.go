package changelog

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// remains is a log that has all offsets from one on, and a number of rows.
type remains struct{ from, rows int64 }

func (r remains) Intact(_ context.Context, _ string, _ int32, from, _ int64) (bool, error) {
	return from >= r.from, nil
}

func (r remains) Count(context.Context, string, int32, int64) (int64, error) { return r.rows, nil }

func (remains) HidesOffsets(context.Context) (bool, error) { return false, nil }

// hiding is such a log on a broker that hides offsets.
type hiding struct{ remains }

func (hiding) HidesOffsets(context.Context) (bool, error) { return true, nil }

func TestAFollowerWhoseTombstonesMayBeGoneIsTooOld(t *testing.T) {
	records := []*kgo.Record{record(10, "a", "1"), record(11, "a", "2"), record(19, "a", "3")}
	for name, c := range map[string]struct {
		at   state.Position
		log  Broker // nil: must not be asked
		want error
	}{
		"no gap":                       {state.Position{Offset: 19}, nil, nil},
		"an aborted transaction":       {state.Position{Offset: 10}, remains{from: 10}, nil},
		"compacted before the records": {state.Position{Offset: 9}, remains{from: 10}, ErrOutdated},
		"compacted between them":       {state.Position{Offset: 10}, remains{from: 19}, ErrOutdated},
		"a recent copy":                {state.Position{Offset: 10, CaughtUpAt: time.Now()}, remains{from: 19}, ErrOutdated},
		"hidden from a recent copy":    {state.Position{Offset: 10, CaughtUpAt: time.Now()}, hiding{remains{from: 19}}, nil},
		"hidden from an old copy":      {state.Position{Offset: 10}, hiding{remains{from: 19}}, ErrOutdated},
		"a read from the start":        {state.Position{Offset: 9, Fill: state.Fill{Began: noon}}, nil, nil},
	} {
		if err := CheckTail(t.Context(), c.log, c.at, records, time.Hour); !errors.Is(err, c.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestAReplayThatOutlastsTheTombstonesIsNotBelieved(t *testing.T) {
	disk := vfs.NewMem()
	s := open(t, disk, "state")
	reopened := func() state.Position {
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		s = open(t, disk, "state")
		return s.Positions()[partition]
	}
	if err := NewFollow(s, partition, topicID, 0).Records([]*kgo.Record{record(3, "a", "1")}, 9, time.Now().Add(-time.Hour)); err != nil {
		t.Fatal(err)
	}
	at := reopened()
	if _, err := NewReplay(s, partition, topicID, at.Offset, 9).Records([]*kgo.Record{record(9, "b", "1")}, time.Now()); err != nil {
		t.Fatal(err)
	}
	at = reopened()
	for _, c := range []struct {
		retention time.Duration
		log       Broker
		want      error
	}{{24 * time.Hour, nil, nil}, {time.Hour, remains{rows: 1}, ErrOutdated}, {0, remains{rows: 1}, ErrOutdated}, {0, remains{rows: 2}, nil}} {
		if err := CheckFill(t.Context(), c.log, "changelog", partition, at, c.retention); !errors.Is(err, c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
	at.Fill = state.Fill{}
	if err := s.Apply([]state.Change{{Partition: partition, Position: at}}); err != nil || reopened().Filling() {
		t.Errorf("the fill has not ended: %v", err)
	}
}
