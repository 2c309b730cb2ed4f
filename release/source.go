package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// source is what is built: a work tree at a commit.
type source struct {
	root    string
	version string // v1.2.3, as Go, git and the program itself have it
	commit  string
	time    time.Time // of the commit; all files of the release have it
	changed bool      // the work tree has changes that are not committed
}

// semantic is a version as Go modules and packages of all kinds understand it.
var semantic = regexp.MustCompile(`^v(0|[1-9]\d*)\.(0|[1-9]\d*)\.(0|[1-9]\d*)(-[0-9A-Za-z.-]+)?(\+[0-9A-Za-z.-]+)?$`)

// readSource asks git what the work tree is. A version that is given wins over that of the sources.
func readSource(ctx context.Context, root, version string) (*source, error) {
	s := &source{root: root, version: version}
	git := func(args ...string) (string, error) { return command(ctx, root, nil, "git", args...) }
	head, err := git("log", "-1", "--format=%H %ct")
	if err != nil {
		return nil, fmt.Errorf("a release is built from a git clone: %w", err)
	}
	commit, seconds, _ := strings.Cut(head, " ")
	at, err := strconv.ParseInt(seconds, 10, 64)
	if err != nil {
		return nil, fmt.Errorf("the time of the commit: %w", err)
	}
	s.commit, s.time = commit, time.Unix(at, 0).UTC()
	changes, err := git("status", "--porcelain")
	if err != nil {
		return nil, err
	}
	s.changed = changes != ""
	if s.version == "" {
		if s.version, err = command(ctx, root, nil, "python3", "python/version.py"); err != nil {
			return nil, fmt.Errorf("read the version of the sources: %w", err)
		}
	}
	if !semantic.MatchString(s.version) {
		return nil, fmt.Errorf("version %q: want one like v1.2.3 or v1.2.3-rc.1", s.version)
	}
	return s, nil
}

// number is the version without the v, as people write it in names of files and images.
func (s *source) number() string { return strings.TrimPrefix(s.version, "v") }

// packageVersion is the version as deb and rpm sort it: 1.2.3~rc.1 comes before 1.2.3. A dash begins the package's own revision
// there.
func (s *source) packageVersion() string {
	number, build, built := strings.Cut(s.number(), "+")
	if plain, pre, found := strings.Cut(number, "-"); found {
		number = plain + "~" + strings.ReplaceAll(pre, "-", ".")
	}
	if built {
		number += "+" + strings.ReplaceAll(build, "-", ".")
	}
	return number
}

// fileVersion is the package's version in the names of files. GitHub would rename a file with a tilde.
func (s *source) fileVersion() string { return strings.ReplaceAll(s.packageVersion(), "~", "-") }

// command runs a program and returns what it prints.
func command(ctx context.Context, folder string, env []string, name string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = folder
	if env != nil {
		cmd.Env = append(cmd.Environ(), env...)
	}
	out, err := cmd.Output()
	if err == nil {
		return strings.TrimSpace(string(out)), nil
	}
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		err = fmt.Errorf("%w\n%s", err, exit.Stderr)
	}
	return "", fmt.Errorf("%s %s: %w", name, strings.Join(args, " "), err)
}
