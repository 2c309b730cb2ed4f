package python

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
)

func TestSlowTheClientWorksWithTheRealWorker(t *testing.T) {
	runOnWorker(t, "client_on_worker.py", "client_pools.py")
}

func TestSlowADelayCountsFromTheClockOnTheRealWorker(t *testing.T) {
	runOnWorker(t, "timers_on_worker.py")
}

// runOnWorker runs Python tests whose fixture starts the program of this tree.
func runOnWorker(t *testing.T, files ...string) {
	t.Helper()
	interpreter, err := sdks.WebLibraries(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	bin := t.TempDir()
	err = process.Build(t.Context(), filepath.Join(bin, "statefun-kafka"))
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), interpreter, "-B", "-m", "pytest", "-q", "-p", "no:cacheprovider", "-p", "statefun_kafka.pytest_plugin")
	cmd.Args = append(cmd.Args, files...)
	cmd.Env = append(os.Environ(), "PATH="+bin, "PYTHONPATH=../../python/src")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
