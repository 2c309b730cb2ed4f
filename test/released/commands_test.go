package released

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

const root = "../.."

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// today is the absolute path of a file or folder of this tree.
func today(t *testing.T, name string) string {
	t.Helper()
	path, err := filepath.Abs(filepath.Join(root, name))
	must(t, err)
	return path
}

// workerToday builds the program of this tree, alone in a folder.
func workerToday(t *testing.T) string {
	t.Helper()
	program := filepath.Join(t.TempDir(), "statefun-kafka")
	must(t, process.Build(t.Context(), program))
	return program
}

// workerOf links to the program of a release, alone in a folder.
func workerOf(t *testing.T, release string) string {
	t.Helper()
	built, err := process.BuildReleased(t.Context(), root, release)
	must(t, err)
	program := filepath.Join(t.TempDir(), "statefun-kafka")
	must(t, os.Symlink(built, program))
	return program
}

func command(t *testing.T, folder, program string, arguments ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), program, arguments...)
	cmd.Dir = folder
	return cmd
}

// python runs a module in one of the environments of package sdks, with the package in the folder sdk.
func python(t *testing.T, environment func(context.Context) (string, error), sdk, folder string, arguments ...string) *exec.Cmd {
	t.Helper()
	interpreter, err := environment(t.Context())
	must(t, err)
	cmd := command(t, folder, interpreter, append([]string{"-m"}, arguments...)...)
	cmd.Env = append(cmd.Environ(), "PYTHONPATH="+sdk, "PYTEST_ADDOPTS=")
	return cmd
}

// output runs a command that has to succeed.
func output(t *testing.T, cmd *exec.Cmd) []byte {
	t.Helper()
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return out
}

// run adds the failures that the pattern's first group finds in the output of a command. If the command
// fails in another way, it may not have run all of its tests, so the test ends.
func (o *outcome) run(t *testing.T, cmd *exec.Cmd, failure *regexp.Regexp) {
	t.Helper()
	out, err := cmd.CombinedOutput()
	if err == nil {
		return
	}
	found := failure.FindAllSubmatch(out, -1)
	if exit, is := errors.AsType[*exec.ExitError](err); !is || exit.ExitCode() != 1 || found == nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	o.log += string(out)
	for _, each := range found {
		o.failures = append(o.failures, string(each[1]))
	}
}
