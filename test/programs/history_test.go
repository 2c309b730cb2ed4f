package programs

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

const (
	root       = "../.."
	modulePath = "github.com/statefun-kafka/statefun-kafka/"
)

// files are texts by their path.
type files map[string]string

// history has the files of each release that a test has asked for.
var history = map[string]files{}

// filesOf gives the Go, Python and Markdown files of a release.
func filesOf(t *testing.T, release string) files {
	t.Helper()
	process.NeedHistory(t)
	if known, is := history[release]; is {
		return known
	}
	packed, err := exec.Command("git", "-C", root, "archive", release, "*.go", "*.py", "*.md").Output()
	if err != nil {
		t.Fatalf("git archive %s: %v: this needs the whole history (git fetch --unshallow)", release, err)
	}
	all := files{}
	for archive := tar.NewReader(bytes.NewReader(packed)); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			history[release] = all
			return all
		}
		must(t, err)
		text, err := io.ReadAll(archive)
		must(t, err)
		if header.Typeflag == tar.TypeReg {
			all[header.Name] = string(text)
		}
	}
}

// filesToday gives the Go files of a folder of this tree.
func filesToday(t *testing.T, folder string) files {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(root, folder, "*.go"))
	must(t, err)
	all := files{}
	for _, name := range names {
		text, err := os.ReadFile(name)
		must(t, err)
		all[path.Join(folder, filepath.Base(name))] = string(text)
	}
	return all
}

// only gives the files that keep accepts.
func (f files) only(keep func(name, text string) bool) files {
	kept := maps.Clone(f)
	maps.DeleteFunc(kept, func(name, text string) bool { return !keep(name, text) })
	return kept
}

// ofPackage gives the Go files that lie in one of the folders, without tests.
func (f files) ofPackage(folders ...string) files {
	return f.only(func(name, _ string) bool {
		return slices.Contains(folders, path.Dir(name)) && path.Ext(name) == ".go" && !strings.HasSuffix(name, "_test.go")
	})
}

// write puts the files into a new folder.
func (f files) write(t *testing.T) (folder string) {
	t.Helper()
	folder = t.TempDir()
	for name, text := range f {
		must(t, os.MkdirAll(filepath.Join(folder, path.Dir(name)), 0o755))
		must(t, os.WriteFile(filepath.Join(folder, name), []byte(text), 0o644))
	}
	return folder
}

// run gives the output of a command that has to succeed. Variables are added to its environment.
func run(t *testing.T, folder string, variables []string, command ...string) string {
	t.Helper()
	var said strings.Builder
	cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
	cmd.Dir, cmd.Stderr = folder, &said
	cmd.Env = append(cmd.Environ(), variables...)
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", strings.Join(command, " "), err, out, &said)
	}
	return string(out)
}

func absolute(t *testing.T, parts ...string) string {
	t.Helper()
	name, err := filepath.Abs(filepath.Join(parts...))
	must(t, err)
	return name
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
