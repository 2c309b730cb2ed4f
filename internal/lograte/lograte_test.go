package lograte

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

var start = time.Date(2026, 12, 18, 12, 0, 0, 0, time.UTC)

func TestTheIntervalCountsFromTheLastAllowedLine(t *testing.T) {
	var l Limiter
	for _, step := range []struct {
		second  int
		allowed bool
	}{{0, true}, {0, false}, {59, false}, {60, true}, {30, false}, {150, true}, {180, false}, {210, true}} {
		if got := l.Allow(start.Add(time.Duration(step.second)*time.Second), time.Minute); got != step.allowed {
			t.Errorf("at second %d: allowed is %v", step.second, got)
		}
	}
}

func TestOneOfManyGoroutinesLogs(t *testing.T) {
	var l Limiter
	var lines atomic.Int32
	var all sync.WaitGroup
	for range 16 {
		all.Go(func() {
			if l.Allow(start, time.Minute) {
				lines.Add(1)
			}
		})
	}
	all.Wait()
	if lines.Load() != 1 {
		t.Errorf("%d lines", lines.Load())
	}
}
