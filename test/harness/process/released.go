package process

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"
)

// Previous is the commit of the last release, 0.9.0. Its workers share a group with today's, and the
// programs of its manual keep working. The data of all releases is in test/stored.
const Previous = "aa4b2225"

// NeedHistory is called by each test that takes something from the git history. It leaves the test
// out when make test runs in a source archive, and make then says so. In any other case, missing
// history fails the test.
func NeedHistory(t *testing.T) {
	t.Helper()
	if os.Getenv("STATEFUN_TEST_ARCHIVE") != "" {
		t.Skip("a source archive has no git history")
	}
}

// Unpack returns a temporary folder with the files of a commit, from the history of the repository
// at root. With paths, it has only those files and folders.
func Unpack(t *testing.T, root, commit string, paths ...string) (folder string) {
	t.Helper()
	NeedHistory(t)
	folder, packed := t.TempDir(), filepath.Join(t.TempDir(), "sources.tar")
	for _, command := range []*exec.Cmd{
		exec.CommandContext(t.Context(), "git", append([]string{"-C", root, "archive", "--output", packed, commit}, paths...)...),
		exec.CommandContext(t.Context(), "tar", "-xf", packed, "-C", folder),
	} {
		if out, err := command.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", command, err, out)
		}
	}
	return folder
}

// BuildReleased gives the program of a released commit, from the history of the repository at root. It never changes, so it is built once for
// each version of Go and stays in the user's cache folder. The build downloads the modules of the release, so make runs the command
// test/harness/process/released before the tests.
func BuildReleased(ctx context.Context, root, commit string) (path string, err error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("find the cache folder for released versions: %w", err)
	}
	path = filepath.Join(cache, "statefun-kafka", "programs", "statefun-kafka-"+commit+"-"+runtime.Version())
	unlock, err := Lock(path + ".lock")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, unlock()) }()
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	if out, err := exec.CommandContext(ctx, "git", "-C", root, "cat-file", "-e", commit+"^{commit}").CombinedOutput(); err != nil {
		return "", fmt.Errorf("this clone lacks commit %s, whose program is needed: get the whole history with git fetch --unshallow: %w\n%s", commit, err, out)
	}
	sources, err := os.MkdirTemp("", "statefun-released-")
	if err != nil {
		return "", fmt.Errorf("make a folder for the released version: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(sources)) }()
	packed, unfinished := filepath.Join(sources, "sources.tar"), path+".unfinished"
	for _, command := range []*exec.Cmd{
		exec.CommandContext(ctx, "git", "-C", root, "archive", "--output", packed, commit),
		exec.CommandContext(ctx, "tar", "-xf", packed, "-C", sources),
		// With -trimpath Go's build cache knows the packages again wherever the sources lie. All other settings are those of this tree's
		// build, so that Go compiles only the packages that differ.
		exec.CommandContext(ctx, "go", "-C", sources, "build", "-trimpath", "-o", unfinished, "./cmd/statefun-kafka"),
	} {
		if out, err := command.CombinedOutput(); err != nil {
			return "", fmt.Errorf("build the program of commit %s (go run ./test/harness/process/released does it before the tests): %v: %w\n%s", commit, command.Args, err, out)
		}
	}
	if err := os.Rename(unfinished, path); err != nil {
		return "", fmt.Errorf("keep the program of commit %s: %w", commit, err)
	}
	return path, nil
}
