package e2e

import (
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// away is how long a broker is away, for a worker that would say so again and again.
const away = 3 * time.Second

// TestBrokerAway starts a worker before its broker, and takes the broker away again while the worker runs.
func TestBrokerAway(t *testing.T) {
	t.Parallel()
	ends := map[string][]syscall.Signal{
		kafka44: {syscall.SIGKILL, syscall.SIGTERM}, kafka39: {syscall.SIGKILL, syscall.SIGTERM},
		embedded: {syscall.SIGTERM}, // a kill may tear its log
	}
	onEachKind(t, func(t *testing.T, kind string) {
		c := ownBroker(t, kind, nil)
		s := newScripted(t, c)
		c.send(t, s.input("one", 0))
		c.end(t, ends[kind][0])
		w := s.app.start()
		line := w.awaitLine(t, c.addr(), `"level":"WARN"`)
		t.Logf("says: %s", line)
		w.awaitUnready(t)
		checkAway(t, w, 0)
		c.restart(t)
		w.awaitReady()
		s.awaitProcessed(t, "one", 1)
		for i, end := range ends[kind] {
			c.send(t, s.input("one", 2*i+1))
			s.awaitProcessed(t, "one", 2*i+2)
			said := len(w.complaints())
			c.end(t, end)
			w.awaitUnready(t)
			checkAway(t, w, said)
			c.restart(t)
			w.awaitReady()
			c.send(t, s.input("one", 2*i+2))
			s.awaitProcessed(t, "one", 2*i+3)
		}
		w.stop()
		s.checkLives()
	})
}

// checkAway holds a worker without a broker to: waits, says so once, alive, unready. One that had partitions also says that they
// are lost. It had complained of some things before.
func checkAway(t *testing.T, w *worker, before int) {
	t.Helper()
	namesBroker := func(line string) bool { return strings.Contains(line, w.app.cluster.addr()) }
	wait.Until(t, "the worker to complain of its broker", func() bool { return slices.ContainsFunc(w.complaints()[before:], namesBroker) })
	for end := time.Now().Add(away); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		if w.Ended() {
			t.Fatalf("the worker ended (%v) because its broker is away", w.Err())
		}
		if w.Ready() {
			t.Fatal("ready without a broker")
		}
		if status, body := w.Get("/healthz"); status != 200 {
			t.Fatalf("/healthz without a broker: %d %s", status, body)
		}
	}
	lines := w.complaints()[before:]
	named := slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return !namesBroker(line) })
	if len(named) != 1 || len(lines) > 2 {
		t.Errorf("the worker complained %d times in %v, %d times of its broker, not once: %q", len(lines), away, len(named), lines)
	}
}

func (w *worker) awaitUnready(t *testing.T) {
	t.Helper()
	wait.Until(t, "the worker to be unready", func() bool { return !w.Ready() })
}

// complaints are the lines of all warnings and errors in the log, but for what is said of the module.
func (w *worker) complaints() (lines []string) {
	text, err := os.ReadFile(w.Log)
	if err != nil {
		w.app.t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if slices.Contains([]string{"WARN", "ERROR"}, process.Attribute(line, "level")) && process.Attribute(line, "msg") != "module" {
			lines = append(lines, line)
		}
	}
	return lines
}
