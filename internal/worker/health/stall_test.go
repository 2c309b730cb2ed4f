package health

import (
	"log/slog"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/statefun-kafka/statefun-kafka/internal/worker/commit"
)

func TestAStallHasItsReasonUntilTheTransactionIsCommitted(t *testing.T) {
	t.Parallel()
	s := Stall{Log: slog.New(slog.DiscardHandler), Uncommitted: prometheus.NewGauge(prometheus.GaugeOpts{Name: "age"}), Changed: func() {}}
	cut := time.Unix(1_000_000, 0)
	s.Look(cut, &commit.Transaction{CutAt: cut}, true)
	for _, after := range []time.Duration{StallAfter - 1, StallAfter, time.Minute} { // at the last time, the inquiry is still under way
		if _, due := s.Inquire(cut.Add(after), false); due != (after == StallAfter) {
			t.Fatalf("after %v, an inquiry is due: %t", after, due)
		}
	}
	s.Found([]string{"too few replicas"}, nil, false)
	if why, since := s.Why(); why != "no transaction is committed: too few replicas" || !since.Equal(cut) {
		t.Errorf("%q since %v", why, since)
	}
	s.Look(cut.Add(time.Minute), nil, true)
	if why, _ := s.Why(); why != "" {
		t.Errorf("after the commit: %q", why)
	}
}
