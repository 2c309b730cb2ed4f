package programs

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
)

func TestPythonPackagesReadEachOthersValues(t *testing.T) {
	python := pythonToday(t, releasedPackage(t).write(t))
	must(t, sdks.Pytest(t.Context(), python, "python", t.TempDir(), "test_values.py"))
}

// TestWorkflowsGoOnWithAnotherPythonPackage runs the saga of the release, whose calls go partly to the package of the release and partly to today's.
func TestWorkflowsGoOnWithAnotherPythonPackage(t *testing.T) {
	sources, saga := releasedPackage(t), previousFiles(t)["examples/trip-python/trip.py"]
	sources["trip_released.py"] = asReleased(saga)
	// The changelog's step: today's package refuses a workflow with a topic and without an order.
	sources["trip_today.py"] = strings.Replace(saga, `sf.App("travel")`, `sf.App("travel", backlog_order="arrival")`, 1)
	must(t, sdks.Pytest(t.Context(), pythonToday(t, sources.write(t)), "python", t.TempDir(), "test_workflows.py"))
}

// TestNumberedRunsGoOnWithARelease gives each call of a run to the package of the release or to
// today's, while the program moves to other versions.
func TestNumberedRunsGoOnWithARelease(t *testing.T) {
	python := pythonToday(t, releasedPackage(t).write(t))
	must(t, sdks.Pytest(t.Context(), python, "python", t.TempDir(), "numbered.py", "numbered_in_both.py", "restarts.py"))
}

// TestRandomWorkflowsAlternateWithAReleasedPackage runs 10 seeds, or as many as STATEFUN_TEST_SEEDS says.
func TestRandomWorkflowsAlternateWithAReleasedPackage(t *testing.T) {
	folder := filepath.Join(previousFiles(t).write(t), "python")
	python := pythonToday(t, filepath.Join(folder, "src"), filepath.Join(folder, "tests"))
	must(t, sdks.Pytest(t.Context(), python, "python", t.TempDir(), "random_runs.py"))
}

// TestPythonClientsWorkWithTheOtherWorker runs the release's tests of the client, because today's may
// need what the release lacks.
func TestPythonClientsWorkWithTheOtherWorker(t *testing.T) {
	tree := previousFiles(t).write(t)
	python, err := sdks.WebLibraries(t.Context())
	must(t, err)
	// The tests find the worker on the PATH.
	check := func(t *testing.T, sdkTree, bin string) {
		cmd := exec.CommandContext(t.Context(), python, "-B", "-m", "pytest", "-q", "-p", "no:cacheprovider", "-p", "statefun_kafka.pytest_plugin", "client_on_worker.py")
		cmd.Dir = filepath.Join(tree, "test", "python")
		cmd.Env = append(cmd.Environ(), "PATH="+bin, "PYTHONPATH="+absolute(t, sdkTree, "python", "src"))
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
	}
	t.Run("previous client", func(t *testing.T) {
		bin := t.TempDir()
		must(t, process.Build(t.Context(), filepath.Join(bin, "statefun-kafka")))
		check(t, tree, bin)
	})
	t.Run("previous worker", func(t *testing.T) {
		program, err := process.BuildReleased(t.Context(), root, process.Previous)
		must(t, err)
		bin := t.TempDir()
		must(t, os.Symlink(program, filepath.Join(bin, "statefun-kafka")))
		check(t, root, bin)
	})
}

var asReleased = strings.NewReplacer("statefun_kafka", "released").Replace

// releasedPackage gives the package of the previous release under the name released. The name also changes within the files, because the package tells
// its own stack frames from those of a workflow by that name.
func releasedPackage(t *testing.T) files {
	t.Helper()
	renamed := files{}
	for name, text := range previousFiles(t) {
		if name, is := strings.CutPrefix(name, "python/src/statefun_kafka/"); is {
			renamed["released/"+name] = asReleased(text)
		}
	}
	return renamed
}

// pythonToday is an interpreter that finds the package of this tree, and those in further folders, until the end of the test.
func pythonToday(t *testing.T, folders ...string) (interpreter string) {
	t.Helper()
	interpreter, err := sdks.PythonTools(t.Context())
	must(t, err)
	t.Setenv("PYTHONPATH", strings.Join(append(folders, absolute(t, root, "python", "src")), string(os.PathListSeparator)))
	return interpreter
}
