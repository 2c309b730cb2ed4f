package process

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// pretend is a process that says it has an admin server, which is this one.
func pretend(t *testing.T, script string, admin http.HandlerFunc) *Worker {
	t.Helper()
	server := httptest.NewServer(admin)
	t.Cleanup(server.Close)
	said := fmt.Sprintf(`{"msg":"admin server listens","admin":"%s"}`, server.Listener.Addr())
	return RunWorker(t, t.TempDir(), "worker", exec.Command("sh", "-c", "sleep 0.1; echo '"+said+"'; "+script))
}

func TestAWorkerIsReadyWhenItSaysSo(t *testing.T) {
	var asked atomic.Int64
	w := pretend(t, "while sleep 0.1; do :; done", func(w http.ResponseWriter, _ *http.Request) {
		if asked.Add(1) < 3 {
			http.Error(w, "restoring", http.StatusServiceUnavailable)
		}
	})
	if err := w.AwaitReady(t.Context()); err != nil || asked.Load() != 3 {
		t.Errorf("asked %d times: %v", asked.Load(), err)
	}
	ctx, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	never := pretend(t, "while sleep 0.1; do :; done", func(w http.ResponseWriter, _ *http.Request) {
		giveUp()
		http.Error(w, "restoring", http.StatusServiceUnavailable)
	})
	if err := never.AwaitReady(ctx); err == nil || !strings.Contains(err.Error(), "restoring") {
		t.Errorf("a worker that restores: %v", err)
	}
	gone := pretend(t, "exit 3", func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "", http.StatusServiceUnavailable) })
	if err := gone.AwaitReady(t.Context()); err == nil || !strings.Contains(err.Error(), "code 3") {
		t.Errorf("a worker that ended: %v", err)
	}
}

func TestMetricsAreSummedOverTheirSeries(t *testing.T) {
	w := pretend(t, "while sleep 0.1; do :; done", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprint(w, "# HELP records_total x\nrecords_total{topic=\"in\"} 2\nrecords_total{topic=\"side\"} 3\nother 4\n")
	})
	if _, err := w.AwaitAttribute(t.Context(), "admin"); err != nil {
		t.Fatal(err)
	}
	if sum, ok := w.Metric("records_total"); !ok || sum != 5 {
		t.Errorf("all topics have %v, %v", sum, ok)
	}
	if sum, ok := w.Metric("records_total", `"in"`); !ok || sum != 2 {
		t.Errorf("one topic has %v, %v", sum, ok)
	}
	if _, ok := w.Metric("records_total", `"out"`); ok {
		t.Error("a series is there that is not")
	}
}

func TestAWorkerHasToStopWell(t *testing.T) {
	for _, test := range []struct {
		script, says string
		patience     time.Duration
	}{
		{"trap 'exit 0' TERM; echo trapped; while sleep 0.1; do :; done", "", wait.Patience},
		{"trap 'exit 4' TERM; echo trapped; while sleep 0.1; do :; done", "code 4", wait.Patience},
		{"trap '' TERM; echo trapped; while sleep 0.1; do :; done", "did not stop within", time.Millisecond},
	} {
		w := pretend(t, test.script, func(http.ResponseWriter, *http.Request) {})
		if w.Await(t.Context(), "trapped") == "" {
			t.Fatal("the process does not begin")
		}
		err := w.stop(test.patience)
		if test.says == "" && err != nil || test.says != "" && (err == nil || !strings.Contains(err.Error(), test.says)) {
			t.Errorf("%s: %v, want %q", test.script, err, test.says)
		}
		if !w.Ended() {
			t.Errorf("%s: it still runs", test.script)
		}
	}
}
