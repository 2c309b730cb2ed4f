package e2e

import (
	"os/exec"
	"syscall"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// shownLines is how much of a log a failure shows.
const shownLines = 25

// child is a process of a test, mostly a worker, which fails the test when it does not do what is awaited of it.
type child struct{ *process.Worker }

// start runs a program until the end of the test at most. Its log is shown when the test fails.
func start(t *testing.T, name, path string, args ...string) *child {
	t.Helper()
	return startCommand(t, name, exec.Command(path, args...))
}

func startCommand(t *testing.T, name string, cmd *exec.Cmd) *child {
	t.Helper()
	return &child{process.RunWorker(t, shared.folder, name, cmd)}
}

func (c *child) signal(sig syscall.Signal) { _ = c.Signal(sig) }

// exit waits for the process to end by itself and returns its exit code.
func (c *child) exit(t *testing.T) int {
	t.Helper()
	if !c.AwaitEnd() {
		t.Fatalf("%s still runs after %v", c.Name, wait.Patience)
	}
	return c.Code()
}

// awaitLine waits for a log line that holds all the parts.
func (c *child) awaitLine(t *testing.T, parts ...string) string {
	t.Helper()
	line := c.Await(t.Context(), parts...)
	if line == "" {
		t.Fatalf("%s did not log %q within %v (ended: %v)", c.Name, parts, wait.Patience, c.Ended())
	}
	return line
}
