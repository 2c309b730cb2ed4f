package process

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

const (
	mainModule  = "github.com/statefun-kafka/statefun-kafka"
	mainPackage = mainModule + "/cmd/statefun-kafka"
)

// Build makes the worker's program at path, with the race detector when STATEFUN_E2E_RACE is set. Flags are further ones of go build.
//
// A dozen test packages need the same program, and to link it takes longer than many a test. So it is built in the folder bin of this checkout,
// where go build finds it as long as nothing has changed. With flags it is built for the caller alone.
func Build(ctx context.Context, path string, flags ...string) (err error) {
	name, alone := "statefun-kafka", len(flags) > 0
	if os.Getenv("STATEFUN_E2E_RACE") != "" {
		name += "-race"
		flags = append(flags, "-race")
	}
	if alone {
		return build(ctx, ".", path, flags...)
	}
	// The caller may be in a module of its own, whose go.mod lacks what only the program needs.
	listed, err := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Dir}}", mainModule).Output()
	if err != nil {
		return fmt.Errorf("find the checkout: %w", err)
	}
	checkout := strings.TrimSpace(string(listed))
	shared := filepath.Join(checkout, "bin", "tests", name)
	unlock, err := Lock(shared + ".lock")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, unlock()) }()
	if err := build(ctx, checkout, shared, flags...); err != nil {
		return err
	}
	return place(ctx, shared, path)
}

func build(ctx context.Context, folder, path string, flags ...string) error {
	args := append([]string{"build", "-o", path}, flags...)
	cmd := exec.CommandContext(ctx, "go", append(args, mainPackage)...)
	cmd.Dir = folder
	if slices.Contains(flags, "-race") {
		cmd.Env = append(cmd.Environ(), "CGO_ENABLED=1") // the Makefile turns it off
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build the worker: %w\n%s", err, out)
	}
	return nil
}

// place gives a shared program a name of the caller's. The next build puts another file there and leaves this one alone. A copy is made by
// another process: this one may start others meanwhile, which would keep the copy open for writing, and then nobody can run it.
func place(ctx context.Context, shared, path string) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("replace a program: %w", err)
	}
	if os.Link(shared, path) == nil {
		return nil
	}
	if out, err := exec.CommandContext(ctx, "cp", shared, path).CombinedOutput(); err != nil { // another file system
		return fmt.Errorf("copy a program: %w\n%s", err, out)
	}
	return nil
}
