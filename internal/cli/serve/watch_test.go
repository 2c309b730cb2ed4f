package serve

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// reloads counts how often a worker is told to read its files again.
type reloads struct {
	control.Modules
	seen chan string
	file string
}

func (r *reloads) Reload(context.Context, control.Reload) (control.Reloaded, error) {
	text, err := os.ReadFile(r.file)
	r.seen <- string(text)
	return control.Reloaded{Applied: true}, err
}

// The file is written, replaced as editors do, and swapped behind a symbolic link as in a ConfigMap of Kubernetes.
func TestChangedModuleFilesAreReadAgain(t *testing.T) {
	virtual.Test(t, testChangedModuleFilesAreReadAgain)
}

func testChangedModuleFilesAreReadAgain(t *testing.T) {
	folder := t.TempDir()
	write := func(name, text string) {
		t.Helper()
		f, err := os.OpenFile(filepath.Join(folder, name), os.O_WRONLY|os.O_CREATE, 0o600) // not truncated: texts only grow, and an empty file is a change
		if err == nil {
			_, err = f.WriteString(text)
			err = errors.Join(err, f.Close())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	link := func(to, name string) {
		t.Helper()
		if err := os.Symlink(to, filepath.Join(folder, name+".new")); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(filepath.Join(folder, name+".new"), filepath.Join(folder, name)); err != nil {
			t.Fatal(err)
		}
	}
	for _, version := range []string{"..1", "..2"} {
		if err := os.Mkdir(filepath.Join(folder, version), 0o700); err != nil {
			t.Fatal(err)
		}
		write(version+"/module.yaml", "kind: "+version+"\nspec: {}\n")
	}
	link("..1", "..data")
	link("..data/module.yaml", "module.yaml")

	worker := &reloads{seen: make(chan string), file: filepath.Join(folder, "module.yaml")}
	watch := newModuleWatcher([]string{folder}, true, 5*time.Millisecond, slog.New(slog.DiscardHandler))
	watch.worker = worker
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go watch.run(ctx)
	expect := func(what, text string) {
		t.Helper()
		if got := wait.Receive(t, "a reload after "+what, worker.seen); got != text {
			t.Errorf("%s: the worker read %q", what, got)
		}
	}
	link("..2", "..data")
	expect("a swapped link", "kind: ..2\nspec: {}\n")
	write("..2/module.yaml", "kind: written\nspec: {}\n")
	expect("a file that was written", "kind: written\nspec: {}\n")
	write("draft", "kind: renamed\nspec: {}\n")
	if err := os.Rename(filepath.Join(folder, "draft"), filepath.Join(folder, "module.yaml")); err != nil {
		t.Fatal(err)
	}
	expect("a file that was replaced", "kind: renamed\nspec: {}\n")
	write("more.yaml", "kind: more\nspec: {}\n")
	expect("a new file", "kind: renamed\nspec: {}\n")
}
