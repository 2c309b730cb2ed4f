package previous

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
)

// root is the folder of the repository.
const root = "../.."

var (
	// fromRelease are the manual, its tests, and the contributors' tools, whose commands the manual
	// has too and which are not promised. All other files are today's.
	fromRelease = []string{"README.md", "CHANGELOG.md", "docs", "examples", "test", "embedded/guide_test.go", "Makefile", "scripts", "release"}
	// fromToday are the exceptions. They must agree with what today's make setup has downloaded.
	fromToday = []string{"test/harness", "test/database/go.mod", "test/database/go.sum"}
)

func isFromRelease(file string) bool { return within(file, fromRelease) && !within(file, fromToday) }

func within(file string, paths []string) bool {
	return slices.ContainsFunc(paths, func(path string) bool { return strings.HasPrefix(file+"/", path+"/") })
}

// A checkout is a temporary folder that has the last release's manual beside today's product.
type checkout struct {
	folder  string
	release string // the folder with all of the release, unchanged
	program string // today's statefun-kafka
	python  string // an interpreter with pytest, and with what the Python package needs
}

func newCheckout(t *testing.T) *checkout {
	t.Helper()
	python, err := sdks.PythonTools(t.Context())
	must(t, err)
	c := &checkout{folder: t.TempDir(), release: process.Unpack(t, root, process.Previous), python: python}
	for _, file := range filesBelow(t, c.release, ".") {
		if isFromRelease(file) {
			must(t, copyFile(filepath.Join(c.release, file), c.path(file)))
		}
	}
	listed := output(t, command(t, root, "git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"))
	for file := range strings.SplitSeq(strings.TrimSuffix(listed, "\x00"), "\x00") {
		// Today's tests stay out, because go mod tidy would look for what they import from test/.
		if isFromRelease(file) || strings.HasSuffix(file, "_test.go") {
			continue
		}
		// Git also lists a file whose deletion is not committed.
		if err := copyFile(filepath.Join(root, file), c.path(file)); !errors.Is(err, fs.ErrNotExist) {
			must(t, err)
		}
	}
	must(t, upgrade(c.folder, read(t, filepath.Join(root, "CHANGELOG.md")), steps))
	must(t, adapt(c.folder, harnessEdits))
	// The tests start Python hundreds of times and let it write no bytecode.
	output(t, command(t, c.folder, python, "-m", "compileall", "-q", "python/src"))
	c.program = filepath.Join(t.TempDir(), "statefun-kafka")
	output(t, command(t, c.folder, "go", "build", "-o", c.program, "./cmd/statefun-kafka"))
	return c
}

func (c *checkout) path(file string) string { return filepath.Join(c.folder, file) }

// filesBelow lists the files in and below a folder of a tree, by their paths from the top of the tree.
func filesBelow(t *testing.T, tree, folder string) (files []string) {
	t.Helper()
	must(t, fs.WalkDir(os.DirFS(tree), folder, func(file string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files = append(files, file)
		}
		return err
	}))
	return files
}

// copyFile keeps the permission to execute.
func copyFile(from, to string) error {
	info, err := os.Stat(from)
	if err != nil {
		return err
	}
	text, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		return err
	}
	return os.WriteFile(to, text, info.Mode())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}

func write(t *testing.T, path, text string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(t, os.WriteFile(path, []byte(text), 0o644))
}

func command(t *testing.T, folder string, words ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), words[0], words[1:]...)
	cmd.Dir = folder
	return cmd
}

// succeeds lets the test go on after a failure, so that one run shows all files that need a step.
func succeeds(t *testing.T, name string, cmd *exec.Cmd) {
	t.Helper()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%s: %v\n%s", name, err, out)
	}
}

// output returns what a command prints, and ends the test if the command fails.
func output(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	var failures strings.Builder
	cmd.Stderr = &failures
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", cmd, err, out, &failures)
	}
	return string(out)
}
