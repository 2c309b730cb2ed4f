package serve

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"
)

func TestStopThatTakesTooLongIsGivenUp(t *testing.T) {
	t.Parallel()
	ctx, stop := context.WithCancel(context.Background())
	stop()
	err := awaitStop(ctx, make(chan error), 10*time.Millisecond)
	if err == nil || !strings.Contains(err.Error(), "did not stop within 10ms") {
		t.Fatalf("error %v", err)
	}
	ended, reason := make(chan error, 1), errors.New("reason")
	ended <- reason
	if err := awaitStop(ctx, ended, time.Minute); !errors.Is(err, reason) {
		t.Fatalf("error %v, want the worker's own", err)
	}
}

func TestTheDrainFlagTakesDurationsOfFlagsAndOfModules(t *testing.T) {
	t.Parallel()
	var f workerFlags
	for text, want := range map[string]time.Duration{"0": 0, "1m30s": 90 * time.Second, "2min": 2 * time.Minute} {
		if err := f.setDrain(text); err != nil || *f.drain != want {
			t.Errorf("--drain %s is %v, %v", text, f.drain, err)
		}
	}
	for text, want := range map[string]string{"30": "a unit", "-1s": "negative", "2h": "the longest drain time is 1h"} {
		if err := f.setDrain(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("--drain %s: error %v, want %q", text, err, want)
		}
	}
}
