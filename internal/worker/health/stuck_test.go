package health

import (
	"log/slog"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/reading"
)

func TestWhenAStandingSourceGetsNewReaders(t *testing.T) {
	for name, c := range map[string]struct {
		activity  reading.Activity
		listed    bool
		allowance time.Duration
		want      []int // seconds
	}{
		"fetched":         {reading.Fetched, true, 0, []int{12, 34, 76}},
		"slow brokers":    {reading.Fetched, true, 20 * time.Second, []int{32, 74}},
		"beside backlogs": {reading.Queued, true, 0, []int{52}},
		"without leader":  {reading.Fetched, false, 0, nil},
		"blocked":         {reading.Blocked, true, 0, nil},
		"paused":          {reading.Paused, true, 0, nil},
	} {
		k, sources := StuckSources{Log: slog.New(slog.DiscardHandler)}, map[*task.Source]reading.Activity{{}: c.activity}
		var got []int
		for at := time.Duration(0); at < 100*time.Second; at += StuckEvery {
			suspects := k.Look(maps.All(sources), nil)
			for i := range suspects {
				s := &suspects[i]
				s.Listed, s.Stable = c.listed, 1
				s.Overdue = s.IsOverdue(c.allowance)
			}
			if len(k.Found(time.Unix(1, 0).Add(at), suspects)) > 0 {
				got = append(got, int(at.Seconds()))
			}
		}
		if named := len(k.Hindrances("w")) > 0; !slices.Equal(got, c.want) || named != (c.want != nil) {
			t.Errorf("%s: new readers after %v s, want %v; named: %v", name, got, c.want, named)
		}
	}
}
