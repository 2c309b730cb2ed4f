package worker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
)

// pollInterval is how often dev looks at the source files. NFS and some mounts of Docker send no notifications.
const pollInterval = 300 * time.Millisecond

// sources say how the go command builds this program again, in the working directory.
type sources struct {
	mainPackage string // empty if it is not known
	flags       []string
}

// keptFlags are the flags of the first build that a rebuild repeats.
var keptFlags = []string{"-tags", "-race", "-trimpath", "-gcflags", "-ldflags"}

// ownSources must be called on the goroutine of main.
func ownSources() *sources {
	build, isKnown := debug.ReadBuildInfo()
	if !isKnown {
		return &sources{}
	}
	return sourcesOf(build, mainFile())
}

func sourcesOf(build *debug.BuildInfo, mainFile string) *sources {
	s := &sources{mainPackage: build.Path}
	if build.Path == "command-line-arguments" { // as after go run cmd/shop/main.go
		s.mainPackage = ""
		if _, err := os.Stat(mainFile); err == nil { // After -trimpath, only a file of the working directory is found.
			s.mainPackage, _ = filepath.Abs(filepath.Dir(mainFile))
		}
	}
	for _, setting := range build.Settings {
		if slices.Contains(keptFlags, setting.Key) {
			s.flags = append(s.flags, setting.Key+"="+setting.Value)
		}
	}
	// go run does not ask git, which refuses to answer in a folder of another user.
	if !slices.ContainsFunc(build.Settings, func(setting debug.BuildSetting) bool { return setting.Key == "vcs" }) {
		s.flags = append(s.flags, "-buildvcs=false")
	}
	return s
}

// mainFile returns the file of the function main, or "" on another goroutine.
func mainFile() string {
	callers := make([]uintptr, 64)
	frames := runtime.CallersFrames(callers[:runtime.Callers(0, callers)])
	for {
		frame, more := frames.Next()
		if frame.Function == "main.main" {
			return frame.File
		}
		if !more {
			return ""
		}
	}
}

// mayLoseLinkerFlags reports whether a rebuild may lack the -ldflags of the first build. Go does not
// record them beside -trimpath, and those in GOFLAGS need not be the ones that it had.
func (s *sources) mayLoseLinkerFlags() bool { return slices.Contains(s.flags, "-trimpath=true") }

func (s *sources) goCommand(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "go", slices.Concat(args, s.flags, []string{s.mainPackage})...)
	cmd.WaitDelay = time.Second // A compiler may outlive the go command, and keep its output open.
	return cmd
}

func (s *sources) build(ctx context.Context, program string) error {
	cmd := s.goCommand(ctx, "build", "-o", program)
	cmd.Stdout, cmd.Stderr = os.Stderr, os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("go build: %w", err)
	}
	return nil
}

// listFormat prints the folder, go.mod and embedded files of each package that is not in the module cache.
const listFormat = `{{with $m := .Module}}{{if or $m.Main (and $m.Replace (not $m.Replace.Version))}}{{$.Dir}}
{{$m.GoMod}}{{range $.EmbedFiles}}
{{$.Dir}}/{{.}}{{end}}{{end}}{{end}}`

// list returns the folders and files from which the program is built. It also works while the code does not compile.
func (s *sources) list(ctx context.Context) ([]string, error) {
	if s.mainPackage == "" {
		return nil, errors.New("its package is not known: give go run a folder, such as ./cmd/shop, and not a file")
	}
	var complaint bytes.Buffer
	cmd := s.goCommand(ctx, "list", "-e", "-deps", "-f", listFormat)
	cmd.Stderr = &complaint
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w %s", err, bytes.TrimSpace(complaint.Bytes()))
	}
	paths := strings.FieldsFunc(string(out), func(r rune) bool { return r == '\n' })
	if len(paths) == 0 {
		return nil, errors.New("the working directory is not in the Go module of " + s.mainPackage)
	}
	return slices.Compact(slices.Sorted(slices.Values(paths))), nil
}

// watch calls rebuild after each change of the sources, until ctx ends. The files must be the same for
// one interval, because editors and git write in several steps.
func (s *sources) watch(ctx context.Context, log *slog.Logger, rebuild func()) {
	paths, err := s.list(ctx)
	if err != nil {
		if ctx.Err() == nil {
			log.Warn("dev cannot rebuild the program: start it in the folder of its sources with go in the PATH, or give --watch=false", "error", err)
		}
		return
	}
	if s.mayLoseLinkerFlags() {
		log.Warn("after -trimpath, dev cannot know the -ldflags of the program, so a rebuild has only those in GOFLAGS")
	}
	built := stampsOf(paths)
	log.Info("the program is rebuilt when a source file is saved", "files", len(built))
	for seen := built; backoff.Sleep(ctx, pollInterval); {
		before := seen
		seen = stampsOf(paths)
		if maps.Equal(seen, built) || !maps.Equal(seen, before) {
			continue
		}
		log.Info("a source file was saved: the program is being rebuilt")
		// Old paths stay, because a file with a syntax error may hide its imports. If the list fails, so does the build, which says why.
		if more, err := s.list(ctx); err == nil {
			paths = slices.Compact(slices.Sorted(slices.Values(append(paths, more...))))
		}
		built = stampsOf(paths) // before the build, so that a save during it leads to another
		rebuild()
	}
}

// A stamp changes when its file is saved.
type stamp struct{ size, modified int64 }

// stampsOf looks at files, and at the Go files of folders, so that it also finds new ones.
func stampsOf(paths []string) map[string]stamp {
	stamps := map[string]stamp{}
	add := func(file string) {
		if info, err := os.Stat(file); err == nil && !info.IsDir() {
			stamps[file] = stamp{info.Size(), info.ModTime().UnixNano()}
		}
	}
	for _, path := range paths {
		add(path)
		entries, _ := os.ReadDir(path) // A file has none.
		for _, e := range entries {
			if name := e.Name(); strings.HasSuffix(name, ".go") && !strings.HasSuffix(name, "_test.go") && !strings.HasPrefix(name, ".") {
				add(filepath.Join(path, name))
			}
		}
	}
	return stamps
}
