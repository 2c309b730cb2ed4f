package programs

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

const root = "../.."

// files are texts by their path.
type files map[string]string

// previous is what previousFiles has read.
var previous files

// previousFiles gives the Python and Markdown files of the previous release.
func previousFiles(t *testing.T) files {
	t.Helper()
	process.NeedHistory(t)
	if previous != nil {
		return previous
	}
	packed, err := exec.Command("git", "-C", root, "archive", process.Previous, "*.py", "*.md").Output()
	if err != nil {
		t.Fatalf("git archive %s: %v: this needs the whole history (git fetch --unshallow)", process.Previous, err)
	}
	all := files{}
	for archive := tar.NewReader(bytes.NewReader(packed)); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			previous = all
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
