package binary

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

const (
	root     = "../.."
	freePort = "127.0.0.1:0"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	must(t, err)
	return string(text)
}

func write(t *testing.T, file, text string) string {
	t.Helper()
	must(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

// A program is a built program, with the folder in which it runs.
type program struct {
	path, folder string
	env          []string
}

// build puts the source into the checkout, because in another module all packages would be compiled again.
func build(t *testing.T, source string, flags ...string) program {
	t.Helper()
	parent, err := filepath.Abs(filepath.Join(root, "bin", "tests"))
	must(t, err)
	must(t, os.MkdirAll(parent, 0o755))
	folder, err := os.MkdirTemp(parent, "_program")
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(folder) })
	write(t, filepath.Join(folder, "main.go"), source)
	p := program{path: filepath.Join(t.TempDir(), "app"), folder: folder}
	cmd := exec.CommandContext(t.Context(), "go", slices.Concat([]string{"build"}, flags, []string{"-o", p.path, "."})...)
	cmd.Dir = folder
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	// The notes by which commands find a dev get a folder of their own. The build cache must not move with them.
	cache, err := exec.CommandContext(t.Context(), "go", "env", "GOCACHE").Output()
	must(t, err)
	p.env = []string{"XDG_CACHE_HOME=" + t.TempDir(), "GOCACHE=" + strings.TrimSpace(string(cache))}
	return p
}

// with returns the program with further variables.
func (p program) with(variables ...string) program {
	p.env = slices.Concat(p.env, variables)
	return p
}

func (p program) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, p.path, args...)
	cmd.Dir, cmd.Env = p.folder, append(append(os.Environ(), process.WebOpen), p.env...)
	return cmd
}

func (p program) start(t *testing.T, args ...string) *process.Process {
	t.Helper()
	return process.Run(t, t.TempDir(), args[0], p.command(context.Background(), args...))
}

// says runs a command, which must end with the code and print the text. It returns both streams.
func (p program) says(t *testing.T, code int, text string, args ...string) string {
	t.Helper()
	cmd := p.command(wait.Context(t), args...)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code || !strings.Contains(string(out), text) || strings.Contains(string(out), "resource opened") {
		t.Errorf("%v must end with code %d, say %q, and open no dependency: %v\n%s", args, code, text, err, out)
	}
	return string(out)
}

// await waits longer than other tests do, because a build may log nothing for minutes.
func await(t *testing.T, p *process.Process, text string) {
	t.Helper()
	for range 5 {
		if p.Await(t.Context(), text) != "" {
			return
		}
	}
	t.Fatalf("%s does not say %q", p.Name, text)
}

func attribute(t *testing.T, p *process.Process, name string) string {
	t.Helper()
	value, err := p.AwaitAttribute(t.Context(), name)
	must(t, err)
	return value
}

func urlOf(t *testing.T, server *process.Process) string {
	t.Helper()
	match := server.AwaitMatch(t.Context(), regexp.MustCompile(`listening=(\S+) `))
	if match == nil {
		t.Fatal("the server does not listen")
	}
	return "http://" + match[1] + "/"
}

func awaitCleanEnd(t *testing.T, p *process.Process) {
	t.Helper()
	if !p.AwaitEnd() || p.Code() != 0 {
		t.Fatalf("%s has not ended cleanly", p.Name)
	}
}

func stop(t *testing.T, p *process.Process) {
	t.Helper()
	must(t, p.Signal(syscall.SIGTERM))
	awaitCleanEnd(t, p)
}
