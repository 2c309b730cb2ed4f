package python

import (
	"archive/zip"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
)

// TestSlowEachKindOfCopyHasItsVersion is not in make test, which must pass without the program git.
func TestSlowEachKindOfCopyHasItsVersion(t *testing.T) {
	interpreter, err := sdks.PythonTools(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := sdks.Pytest(t.Context(), interpreter, ".", t.TempDir(), "test_version.py"); err != nil {
		t.Error(err)
	}
}

// TestSlowPipUpgradesToALaterCommit makes both commits in one second, as a rebase does.
func TestSlowPipUpgradesToALaterCommit(t *testing.T) {
	python, repository, environment := offlinePython(t), t.TempDir(), t.TempDir()
	t.Setenv("GIT_COMMITTER_DATE", "2026-12-30T22:45:00Z")
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	git := func(arguments ...string) string {
		return run(t, "git", append([]string{"-C", repository, "-c", "user.name=test", "-c", "user.email=test@example.com"}, arguments...)...)
	}
	run(t, "cp", "-R", "../../python", repository)
	write(t, filepath.Join(repository, "python/VERSION"), "0.6.0-dev\n")
	git("init", "--quiet")
	run(t, python, "-m", "venv", "--without-pip", environment)
	installed := filepath.Join(environment, "bin", "python")
	for _, mark := range []string{"old", "new"} {
		write(t, filepath.Join(repository, "python/src/statefun_kafka/mark.py"), "print('"+mark+"')")
		git("add", ".")
		git("commit", "-m", mark)
		run(t, python, "-m", "pip", "--python", installed, "install", "--no-cache-dir", "--upgrade",
			"git+file://"+repository+"@"+git("rev-parse", "HEAD")+"#subdirectory=python")
		if got := run(t, installed, "-m", "statefun_kafka.mark"); got != mark {
			t.Fatalf("pip has succeeded with the %s commit, and the %s one is installed", mark, got)
		}
	}
}

// TestSlowAWheelFromTheSdistHasTheRuntime runs uv build, which makes the wheel from the sdist.
func TestSlowAWheelFromTheSdistHasTheRuntime(t *testing.T) {
	python, out, unpacked := offlinePython(t), t.TempDir(), t.TempDir()
	version := run(t, python, "../../python/version.py")
	run(t, python, "-m", "uv", "build", "--no-cache", "--no-index", "--find-links", os.Getenv("PIP_FIND_LINKS"), "--python", python, "-o", out, "../../python")

	name := filepath.Join(out, "statefun_kafka-"+strings.NewReplacer("-dev.", ".dev", "-rc.", "rc").Replace(version[1:]))
	if strings.Contains(run(t, "tar", "-tzf", name+".tar.gz"), "/bin/") {
		t.Error("the sdist has a compiled program")
	}
	wheels, _ := filepath.Glob(name + "-*.whl")
	if len(wheels) != 1 {
		t.Fatalf("want one wheel of %s, got:\n%s", version, run(t, "ls", out))
	}
	wheel, err := zip.OpenReader(wheels[0])
	if err != nil {
		t.Fatal(err)
	}
	defer wheel.Close()
	if err := os.CopyFS(unpacked, wheel); err != nil {
		t.Fatal(err)
	}
	if said := run(t, filepath.Join(unpacked, "statefun_kafka/bin/statefun-kafka"), "version"); !strings.Contains(said, " "+version+" ") {
		t.Errorf("the runtime says %q, want the version %s", said, version)
	}
}

// offlinePython has pip and uv. Until the end of the test, pip takes other packages from a folder.
func offlinePython(t *testing.T) (interpreter string) {
	t.Helper()
	interpreter, err := sdks.UV(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	wheels, err := sdks.Wheels(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("PIP_NO_INDEX", "1")
	t.Setenv("PIP_FIND_LINKS", (&url.URL{Scheme: "file", Path: wheels}).String())
	return interpreter
}

func run(t *testing.T, program string, arguments ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, arguments...)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return strings.TrimSpace(string(out))
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}
