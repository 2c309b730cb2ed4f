package e2e

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// app is one application under test on one broker.
type app struct {
	t       *testing.T
	cluster *cluster
	id      string
	module  string // file
	folder  string // of its state
	worker  string // its worker id
	program string
	mode    string // the program's first argument
	env     []string
}

var notWord = regexp.MustCompile(`[^a-z0-9]+`)

// newApp makes an application with a name of its own. It needs a module before a worker can start.
func newApp(t *testing.T, c *cluster) *app {
	t.Helper()
	name := strings.Trim(notWord.ReplaceAllString(strings.ToLower(t.Name()), "-"), "-")
	a := &app{
		t: t, cluster: c, program: needProgram(t), mode: "run", worker: "worker-1",
		id: fmt.Sprintf("%s-%x", name, time.Now().UnixMilli()&0xffffff),
	}
	a.folder = filepath.Join(t.TempDir(), "state")
	return a
}

// setModule writes the module for the next worker; %[1]s in it stands for the application's name and %[2]s for the
// broker's address.
func (a *app) setModule(documents ...string) {
	a.t.Helper()
	a.module = filepath.Join(a.t.TempDir(), "module.yaml")
	text := strings.NewReplacer("%[1]s", a.id, "%[2]s", a.cluster.addr()).Replace(strings.Join(documents, ""))
	if err := os.WriteFile(a.module, []byte(text), 0o644); err != nil {
		a.t.Fatal(err)
	}
}

// setSession gives the module a session time-out, for a test that fails if a worker loses its partitions to a pause of the machine.
func (a *app) setSession(timeout time.Duration) {
	a.t.Helper()
	text, err := os.ReadFile(a.module)
	if err != nil {
		a.t.Fatal(err)
	}
	const group = "  consumerGroupId:"
	a.setModule(strings.ReplaceAll(string(text), group, fmt.Sprintf("  properties:\n    - session.timeout.ms: %d\n%s", timeout.Milliseconds(), group)))
}

// topic is the name of a topic of the application.
func (a *app) topic(suffix string) string { return a.id + "-" + suffix }

// worker is one started worker.
type worker struct {
	*child
	app *app
}

// start starts a worker; it does not wait for anything.
func (a *app) start(extra ...string) *worker {
	a.t.Helper()
	args := append([]string{a.mode, "--module", a.module, "--brokers", a.cluster.addr(), "--application-id", a.id,
		"--state-dir", a.folder, "--admin-addr", "127.0.0.1:0", "--worker-id", a.worker}, extra...)
	cmd := exec.Command(a.program, args...)
	cmd.Env = append(os.Environ(), a.env...)
	return &worker{child: startCommand(a.t, "worker", cmd), app: a}
}

// startReady starts a worker and waits until it is ready.
func (a *app) startReady(extra ...string) *worker {
	a.t.Helper()
	w := a.start(extra...)
	w.awaitReady()
	return w
}

// address is where the worker's admin server listens; it waits for the line that says so.
func (w *worker) address() string {
	w.app.t.Helper()
	admin, err := w.AwaitAttribute(w.app.t.Context(), "admin")
	if err != nil {
		w.app.t.Fatal(err)
	}
	return admin
}

// awaitReady waits until /readyz says yes.
func (w *worker) awaitReady() {
	w.app.t.Helper()
	if err := w.AwaitReady(w.app.t.Context()); err != nil {
		w.app.t.Fatal(err)
	}
}

// metric is the sum of all series of a metric whose name and labels hold all the parts.
func (w *worker) metric(parts ...string) float64 {
	w.app.t.Helper()
	sum, found := w.Metric(parts...)
	if !found {
		if status, body := w.Get("/metrics"); status != http.StatusOK {
			w.app.t.Fatalf("get /metrics: %d %s", status, body)
		}
	}
	return sum
}

// stop asks the worker to leave, which it has to do with exit code 0.
func (w *worker) stop() {
	w.app.t.Helper()
	if err := w.Stop(); err != nil {
		w.app.t.Error(err)
	}
}
