package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/harness/offline"
	"github.com/statefun-kafka/statefun-kafka/test/harness/tiers"
)

// A runner runs tiers in one checkout.
type runner struct {
	root     string // absolute
	table    tiers.Table
	packages []testPackage
	flags    []string // further ones of go test
	dry      bool     // only print the commands
	out      io.Writer
	// lowPriority leaves the processors to all other programs.
	lowPriority bool
}

// only returns a runner for those packages that keep accepts.
func (r runner) only(keep func(testPackage) bool) runner {
	r.packages = slices.DeleteFunc(slices.Clone(r.packages), func(p testPackage) bool { return !keep(p) })
	return r
}

// run runs all commands of a tier, also after one has failed, and then prints their times.
func (r runner) run(ctx context.Context, t tier) (result tierTime, err error) {
	times, err := os.CreateTemp("", "statefun-times-")
	if err != nil {
		return result, fmt.Errorf("make a file for the times of packages: %w", err)
	}
	defer func() { err = errors.Join(err, times.Close(), os.Remove(times.Name())) }()
	commands := plan(r.table, t, r.packages)
	if len(commands) == 0 {
		return result, fmt.Errorf("the tier %s has no test in these packages: see %s", t.name, tiers.File)
	}
	result = tierTime{name: t.name}
	began, places := time.Now(), make(chan struct{}, t.commands)
	var all sync.WaitGroup
	var mu sync.Mutex
	for _, c := range commands {
		cmd := r.command(ctx, t, c, times.Name())
		if r.dry {
			fmt.Fprintf(r.out, "go -C %s test '%s'\n", c.module, strings.Join(c.arguments(t), "' '"))
			continue
		}
		places <- struct{}{}
		all.Go(func() {
			defer func() { <-places }()
			failure := cmd.Run()
			mu.Lock()
			defer mu.Unlock()
			if cmd.ProcessState != nil {
				result.cpu += cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
			}
			if failure != nil {
				err = errors.Join(err, fmt.Errorf("the tier %s has failed: go test: %w", t.name, failure))
			}
		})
	}
	all.Wait()
	result.wall = time.Since(began)
	if r.dry {
		return result, nil
	}
	return result, errors.Join(err, printPackages(r.out, r.root, times, result))
}

func (r runner) command(ctx context.Context, t tier, c *command, timesFile string) *exec.Cmd {
	// make lint vets all packages with their tests. A wait in a test notices a hang by itself, so
	// the time-out is only the last resort.
	words := []string{"go", "test", "-vet=off", "-timeout=60m"}
	if r.lowPriority {
		words = []string{"nice", "-n", "19", "go", "test", "-vet=off", "-timeout=3h"}
	}
	// With -exec, Go keeps no result. So it prints only the wall time of a package that it may cache.
	if !c.engine || slices.Contains(r.flags, "-count=1") {
		words = append(words, "-exec", timed)
	}
	words = slices.Concat(words, r.flags, c.arguments(t))
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	// go test passes no signal on to its tests, so the whole group gets it.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) }
	cmd.WaitDelay = 10 * time.Second // an orphan of a test may keep the output open
	cmd.Dir, cmd.Stdout, cmd.Stderr = filepath.Join(r.root, c.module), r.out, r.out
	// Only the set-up of a tier downloads anything, so a slow registry can fail no test.
	cmd.Env = append(cmd.Environ(), "GOPROXY=off", "GOSUMDB=off", "PIP_NO_INDEX=1", offline.Variable+"=1", timesVariable+"="+timesFile)
	if slices.Contains(words, "-race") {
		cmd.Env = append(cmd.Env, "CGO_ENABLED=1")
	}
	return cmd
}
