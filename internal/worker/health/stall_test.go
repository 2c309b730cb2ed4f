package health

import (
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/statefun-kafka/statefun-kafka/internal/worker/commit"
)

func newStall(log io.Writer, writingFor time.Duration) *Stall {
	return &Stall{
		Log: slog.New(slog.NewTextHandler(log, nil)), Uncommitted: prometheus.NewGauge(prometheus.GaugeOpts{Name: "age"}), Changed: func() {},
		StateDir: "/data", WritingFor: func() time.Duration { return writingFor },
	}
}

func TestAStallNamesTheDiskOnlyIfAWriteHangs(t *testing.T) {
	t.Parallel()
	cut := time.Unix(1_000_000, 0)
	for name, c := range map[string]struct {
		tx            *commit.Transaction
		writingFor    time.Duration
		disk, brokers bool
	}{
		"the write of a commit hangs":           {tx: &commit.Transaction{CutAt: cut}, writingFor: StallAfter, disk: true},
		"a standby writes while a commit waits": {tx: &commit.Transaction{CutAt: cut}, writingFor: slowWrite - 1, brokers: true},
		"the write of a restore hangs":          {writingFor: StallAfter, disk: true},
		"a long restore goes on":                {writingFor: slowWrite - 1},
	} {
		var log strings.Builder
		s := newStall(&log, c.writingFor)
		s.Look(cut, c.tx, true)
		s.Inquire(cut, c.tx == nil)
		s.Inquire(cut.Add(StallAfter), c.tx == nil)
		s.Found(nil, nil, false)
		why, _ := s.Why()
		for _, text := range []string{why, log.String()} {
			if strings.Contains(text, "/data waits for the disk") != c.disk || strings.Contains(text, "brokers") != c.brokers {
				t.Errorf("%s: %q", name, text)
			}
		}
	}
}

func TestAStallHasItsReasonUntilTheTransactionIsCommitted(t *testing.T) {
	t.Parallel()
	s := newStall(io.Discard, 0)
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
