package released

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

// plant returns a copy of a folder of this tree, in one of whose files a text is replaced.
func plant(t *testing.T, folder, file, right, wrong string) (copied string) {
	t.Helper()
	copied = t.TempDir()
	must(t, os.CopyFS(copied, os.DirFS(today(t, folder))))
	text, err := os.ReadFile(filepath.Join(copied, file))
	must(t, err)
	if n := strings.Count(string(text), right); n != 1 {
		t.Fatalf("%s has %q %d times, want once: plant the break anew", file, right, n)
	}
	must(t, os.WriteFile(filepath.Join(copied, file), []byte(strings.Replace(string(text), right, wrong, 1)), 0o600))
	return copied
}

// TestPlantedBreaksAreFound changes behaviour and no signature. Each break gets only a part of a suite.
func TestPlantedBreaksAreFound(t *testing.T) {
	t.Parallel()
	expect := func(t *testing.T, o outcome, test string) {
		if !slices.ContainsFunc(o.problems(nil), func(problem string) bool { return includes(test, problem) }) {
			t.Errorf("the check has found %q, want %s", o.failures, test)
		}
	}
	t.Run("the Python kit leaves the thread of the test", func(t *testing.T) {
		sdk := plant(t, "python/src", "statefun_kafka/testing/_loops.py", "if not _has_running_loop():", "if False:")
		const test = "tests/test_kit_loops.py::test_the_functions_and_steps_of_all_kits_share_a_loop_in_the_thread_of_the_test"
		expect(t, pythonTests(t, sdk, test), test)
	})
	t.Run("the Go kit holds back a timer that is just due", func(t *testing.T) {
		const name, file, test = "statefun/statefuntest", "harness.go", "ExampleContext_MessageTime"
		folder := plant(t, name, file, "h.timers[0].at.After(end)", "!h.timers[0].at.Before(end)")
		expect(t, goTests(t, "statefun", test, map[string]string{today(t, name+"/"+file): filepath.Join(folder, file)}), test)
	})
	t.Run("steps get other idempotency keys", func(t *testing.T) {
		sdk := plant(t, "python/src", "statefun_kafka/workflow/_format/keys.py", `f"{run} {name}"`, `f"{name} {run}"`)
		release := process.LastRelease()
		var o outcome
		o.rehearse(t, workerToday(t), release, saveCalls(t, release)["shop/order"], serveShop(t, sdk))
		expect(t, o, release+" shop/order shop/step.charge.key")
	})
}
