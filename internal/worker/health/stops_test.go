package health

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"
)

func TestAStoppedPartIsLoggedOnceAndPausesLongerEachTime(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	began, changes := time.Unix(1_000_000, 0), 0
	s, now := NewStops(slog.New(slog.NewTextHandler(&log, nil)), func() { changes++ }), began
	for _, seconds := range []int{1, 2, 4, 8, 15, 15} {
		s.Stop(Partition(3), errors.New("broken"), now)
		now = now.Add(time.Duration(seconds) * time.Second)
		if s.Due(Partition(3), now.Add(-1)) || !s.Due(Partition(3), now) {
			t.Fatalf("the pause is not %d s", seconds)
		}
	}
	if list := s.Hindrances("a"); len(list) != 1 || !list[0].Since.Equal(began) || s.Why() != "partition 3 is stopped: broken" {
		t.Errorf("%+v, %q", list, s.Why())
	}
	s.Resume(Partition(3))
	if s.Has(Partition(3)) || changes != 2 || strings.Count(log.String(), "broken") != 1 {
		t.Errorf("%v are stopped after %d changes:\n%s", s.Parts(), changes, &log)
	}
}

func TestAStoppedStandbyLeavesTheWorkerReady(t *testing.T) {
	t.Parallel()
	s := NewStops(slog.New(slog.DiscardHandler), func() {})
	s.Stop(Standby(3), errors.New("broken"), time.Now())
	if s.Why() != "" || s.Has(Partition(3)) || len(s.Hindrances("a")) != 1 {
		t.Errorf("%q, %+v", s.Why(), s.Hindrances("a"))
	}
}
