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
