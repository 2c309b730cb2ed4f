package process

import (
	"flag"
	"fmt"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// shownLines is how much of a log a failure shows.
const shownLines = 25

// AtOnce lets so many tests of a package run side by side, unless -parallel says it: those with processes wait most of the time, so that there
// can be more of them than processors. It parses the flags.
func AtOnce(tests int) {
	flag.Parse()
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == "test.parallel" })
	if !given {
		_ = flag.Set("test.parallel", strconv.Itoa(tests)) // there is such a flag in every test
	}
}

// logs numbers the log files of this program.
var logs atomic.Int64

// LogFile is a file for the log of one process. Each has its own, because lines of an earlier one would be taken for its own.
func LogFile(folder, name string) string {
	return filepath.Join(folder, fmt.Sprintf("%03d-%s.log", logs.Add(1), name))
}

// Run runs a program until the end of the test at most, with its log in the folder. A test that fails shows the end of it.
func Run(t testing.TB, folder, name string, cmd *exec.Cmd) *Process {
	t.Helper()
	if len(cmd.Args) > 1 && cmd.Args[1] == "dev" { // a killed dev leaves a note, which must not stop the commands of the user or of other tests
		cmd.Env = append(cmd.Environ(), "XDG_CACHE_HOME="+folder)
	}
	p, err := Start(name, LogFile(folder, name), cmd)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			t.Logf("end of the log of %s (%s):\n%s", name, p.Log, p.Tail(shownLines))
		}
	})
	return p
}

// RunWorker does the same with a worker.
func RunWorker(t testing.TB, folder, name string, cmd *exec.Cmd) *Worker {
	t.Helper()
	cmd.Env = append(cmd.Environ(), WebOpen)
	return &Worker{Process: Run(t, folder, name, cmd)}
}

// AwaitDev waits until a worker with its own broker runs, and gives the addresses of both.
func (p *Process) AwaitDev(t testing.TB) (broker, admin string) {
	t.Helper()
	broker, err := p.AwaitAttribute(t.Context(), "broker")
	if err == nil {
		admin, err = p.AwaitAttribute(t.Context(), "admin")
	}
	if err == nil && p.Await(t.Context(), "partitions run") == "" {
		err = fmt.Errorf("%s runs no partitions after %v", p.Name, wait.Patience)
	}
	if err != nil {
		t.Fatal(err)
	}
	return broker, admin
}
