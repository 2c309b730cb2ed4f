package released

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
)

// leftOut are the tests of the package's source text, and those that need the official SDK.
var leftOut = []string{"--ignore=tests/official", "--ignore=tests/test_public_names.py", "--ignore=tests/test_structure.py"}

// tooSlow are the beginnings of the ids of tests that start many processes, or try hundreds of
// random cases. The list is not that of test/slow.txt, which only says when today's tests run.
var tooSlow = []string{
	"tests/test_command.py",
	"tests/test_json.py::test_random_classes_read_their_values_in_every_spelling",
	"tests/test_kit_refusals.py::test_the_kit_refuses_what_the_worker_refuses",
	"tests/test_random_values.py",
	"tests/test_workflow.py::test_a_queue_keeps_its_order_beyond_the_inbox",
	"tests/test_workflow.py::test_branches_and_races_in_any_order_and_batches",
	"tests/test_workflow.py::test_restart_keeps_the_journal_short_and_the_caller_waiting",
	"tests/test_workflow_again.py::test_in_random_gathers_each_step_succeeds_once",
	"tests/test_workflow_like_asyncio.py",
	"tests/test_workflow_long_runs.py",
	"tests/test_workflow_outages.py",
	"tests/test_workflow_random.py",
	"tests/test_workflow_stories.py::test_a_planted_change_of_the_format_fails_a_story",
	"tests/test_workflow_stories.py::test_answers_with_the_cache_from_each_call_on",
	"tests/test_workflow_values.py::test_a_value_comes_back_equal_or_is_refused_by_name",
}

var (
	pytestFailure = regexp.MustCompile(`(?m)^(?:FAILED|ERROR) (\S+\.py.*)$`)
	mypyFailure   = regexp.MustCompile(`(?m)^(\S+:\d+): error`)
)

func pytest(t *testing.T, arguments ...string) []string {
	return append([]string{"pytest", "-q", "-rfE", "--color=no", "--tb=short", "--continue-on-collection-errors", "--basetemp", t.TempDir()}, arguments...)
}

// pythonTests runs the tests of the last release on the package in the folder sdk.
func pythonTests(t *testing.T, sdk string, only ...string) (o outcome) {
	t.Helper()
	tree := process.Unpack(t, root, process.LastRelease())
	folder := filepath.Join(tree, "python")
	// Some tests find the package by its place. conftest.py resets private state, so it goes with the package.
	for name, target := range map[string]string{"src": sdk, "tests/conftest.py": today(t, "python/tests/conftest.py")} {
		must(t, os.RemoveAll(filepath.Join(folder, name)))
		output(t, command(t, folder, "cp", "-R", target, name))
	}
	output(t, python(t, sdks.PythonTools, "", folder, "compileall", "-q", "src")) // Many tests start Python.
	arguments := slices.Concat(leftOut, only)
	for _, beginning := range tooSlow {
		arguments = append(arguments, "--deselect="+beginning)
	}
	if len(only) == 0 {
		for _, file := range unchangedTests(t, os.DirFS(filepath.Join(folder, "tests")), os.DirFS(today(t, "python/tests"))) {
			arguments = append(arguments, "--ignore=tests/"+file)
		}
	}
	o.run(t, python(t, sdks.PythonTools, "", folder, pytest(t, arguments...)...), pytestFailure)
	return o
}

func TestPythonTestsOfTheLastRelease(t *testing.T) {
	t.Parallel()
	pythonTests(t, today(t, "python/src")).check(t, "python")
}

// clientSuites say which of package and worker is that of the release.
var clientSuites = []string{"client", "client-old-package", "client-old-worker"}

func TestClientTestsOfTheLastRelease(t *testing.T) {
	t.Parallel()
	tree := process.Unpack(t, root, process.LastRelease(), "python/src", "test/python")
	for _, suite := range clientSuites {
		t.Run(suite, func(t *testing.T) {
			sdk, worker := today(t, "python/src"), workerToday(t)
			switch suite {
			case "client-old-package":
				sdk = filepath.Join(tree, "python/src")
			case "client-old-worker":
				worker = workerOf(t, process.LastRelease())
			}
			cmd := python(t, sdks.WebLibraries, sdk, filepath.Join(tree, "test/python"), pytest(t, "-p", "statefun_kafka.pytest_plugin", "client_on_worker.py")...)
			cmd.Env = append(cmd.Env, "PATH="+filepath.Dir(worker))
			var o outcome
			o.run(t, cmd, pytestFailure)
			o.check(t, suite)
		})
	}
}

// TestTypedProgramsOfTheLastRelease gives mypy one program at a time, because several have modules of the same name.
func TestTypedProgramsOfTheLastRelease(t *testing.T) {
	t.Parallel()
	release := process.LastRelease()
	tree := process.Unpack(t, root, release, "examples", "python/tests/typed.py")
	users := output(t, command(t, root, "git", "grep", "-l", "^import statefun_kafka", release, "--", "examples/*.py"))
	examples := slices.Compact(regexp.MustCompile(`examples/[^/]+`).FindAllString(string(users), -1))
	var o outcome
	for _, program := range append(examples, "python/tests/typed.py") {
		// The tests of the billing example have no annotations.
		o.run(t, python(t, sdks.PythonLinters, today(t, "python/src"), tree, "mypy", "--strict", "--exclude=test_billing", program), mypyFailure)
	}
	o.check(t, "mypy")
}
