// Command lint runs ruff on all Python of the repository, and mypy --strict on this project's SDK and on the programs that are written with it.
// Run it in the top folder, as make lint does.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
)

// typed is what mypy checks, from the folder python, whose settings are strict. The official SDK has no types, so programs on it are left out.
var typed = []string{
	"src", "tests/typed.py", "../examples/cart-python", "../examples/order-python", "../test/chaos/function.py", "../test/bench/function/own_sdk.py",
	"../examples/billing-python/billing", "../examples/billing-python/main.py", "../examples/billing-python/services.py", "../examples/trip-python",
	"../examples/time-python", "../examples/windows-python", "../examples/revenue-python", "../examples/database-python", "hatch_build.py", "version.py",
}

func main() {
	if err := lint(); err != nil {
		fmt.Fprintln(os.Stderr, "lint:", err)
		os.Exit(1)
	}
}

func lint() error {
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	python, err := sdks.PythonLinters(ctx)
	if err != nil {
		return err
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return fmt.Errorf("find the cache folder for mypy: %w", err)
	}
	run := func(folder string, arguments ...string) error {
		cmd := exec.CommandContext(ctx, python, append([]string{"-m"}, arguments...)...)
		cmd.Dir, cmd.Stdout, cmd.Stderr = folder, os.Stdout, os.Stderr
		if err := cmd.Run(); err != nil {
			return fmt.Errorf("run %s: %w", strings.Join(arguments, " "), err)
		}
		return nil
	}
	mypy := func(paths ...string) error {
		return run("python", append([]string{"mypy", "--strict", "--cache-dir", filepath.Join(cache, "statefun-kafka", "mypy-own")}, paths...)...)
	}
	return errors.Join(
		run(".", "ruff", "check", "--no-cache"),
		run(".", "ruff", "format", "--check", "--no-cache", "--exclude", "*.md"),
		mypy(typed...),
		mypy("src", "../examples/agent-python"), // One run takes no two modules that are called services.
	)
}
