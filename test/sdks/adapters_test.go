package sdks

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
	"github.com/statefun-kafka/statefun-kafka/test/harness/tiers"
)

// quickJava are the flags of a Java that does not run for long.
const quickJava = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"

// TestAdapters runs the tests and the linters that the adapters have in their own languages.
func TestAdapters(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("runs processes; not with -short")
	}
	tools, err := sdks.Adapters(t.Context(), "functions")
	if err != nil {
		t.Fatal(err)
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	types := "MYPY_CACHE_DIR=" + filepath.Join(cache, "statefun-kafka", "mypy") // mostly of Python's own library, which takes longest to read
	python, node := tools.Python, func(program string) string { return filepath.Join("node_modules", program) }
	for _, adapter := range []struct {
		name     string
		commands [][]string
	}{
		{"python", [][]string{
			{python, "-m", "unittest", "discover", "-s", "tests"}, {tools.ForkPython, "-m", "unittest", "discover", "-s", "tests", "-p", "test_quick.py"},
			{python, "-m", "mypy"}, {python, "-m", "ruff", "check"}, {python, "-m", "ruff", "format", "--check"},
		}},
		{"javascript", [][]string{{"node", "--test", "tests"}, {"node", node("eslint/bin/eslint.js"), "."}, {"node", node("typescript/bin/tsc")}}},
		{"java", [][]string{{"mvn", "--offline", "-q", "-B", "test", "-DargLine=" + quickJava}}},
	} {
		t.Run(adapter.name, func(t *testing.T) {
			t.Parallel()
			// In a copy, because tools write beside what they look at.
			folder := filepath.Join(t.TempDir(), adapter.name)
			if err := os.CopyFS(folder, os.DirFS(filepath.Join("..", "..", "adapters", adapter.name))); err != nil {
				t.Fatal(err)
			}
			modules := filepath.Join(folder, "node_modules")
			if err := os.RemoveAll(modules); err != nil {
				t.Fatal(err)
			}
			if err := os.Symlink(tools.NodeModules, modules); err != nil {
				t.Fatal(err)
			}
			for _, command := range adapter.commands {
				cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
				cmd.Dir, cmd.Env = folder, append(os.Environ(), "PYTHONPATH=src", "MAVEN_OPTS="+quickJava, types)
				if out, err := cmd.CombinedOutput(); err != nil {
					t.Errorf("%s: %v\n%s", strings.Join(command, " "), err, out)
				}
			}
		})
	}
}

// TestOwnPythonSDK runs the tests of this project's Python SDK with the oldest and the newest Python; make lint checks its style and types.
// The tests of the official API also compare it with the official SDK.
func TestOwnPythonSDK(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("runs processes; not with -short")
	}
	tools, err := sdks.Adapters(t.Context(), "functions")
	if err != nil {
		t.Fatal(err)
	}
	table, err := tiers.Read("../..")
	if err != nil {
		t.Fatal(err)
	}
	oldest := []string{tools.OldestPython, "--ignore", "tests/official"}
	if sdks.Python3IsTheOldest() { // make test runs the quick tests with it, and with the same packages
		oldest = append(oldest, table.PythonArguments("--select")...)
	}
	for name, command := range map[string][]string{
		"oldest Python": oldest,
		"newest Python": {tools.NewestPython, "--ignore", "tests/official"},
		"official API":  {tools.BothSDKsPython, "tests/official"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if err := sdks.Pytest(t.Context(), command[0], "../../python", t.TempDir(), command[1:]...); err != nil {
				t.Error(err)
			}
		})
	}
}

// bundles shows that the worker sent many calls in a request to each server with an adapter.
func (th *theatre) bundles() {
	for _, s := range th.stages {
		if s.sdk.Mode != sdks.Many {
			continue
		}
		var err error
		if calls, _ := th.app.worker.Metric("statefun_invoker_bundled_calls_total", `endpoint="`+s.sdk.Name+`/*"`); calls == 0 {
			err = fmt.Errorf("no request to %s had many calls", s.sdk.Name)
		}
		th.note(outcome{s.sdk.Name, "many-calls-in-a-request", err, ""})
	}
}
