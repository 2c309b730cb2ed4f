// Command released builds the programs of released versions and keeps them in the user's cache folder, so that the tests which run them download
// nothing. Run it in the top folder, with some commits of process.Releases, or without any for all:
//
//	go run ./test/harness/process/released [COMMIT...]
//
// With --last it only prints the commit of the last release.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

func main() {
	if slices.Equal(os.Args[1:], []string{"--last"}) {
		fmt.Println(process.LastRelease())
		return
	}
	if err := build(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "released:", err)
		os.Exit(1)
	}
}

func build(commits []string) error {
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	if len(commits) == 0 {
		commits = process.Releases
	}
	for _, commit := range commits {
		if !slices.Contains(process.Releases, commit) {
			return fmt.Errorf("%q is not one of the releases %v", commit, process.Releases)
		}
		if _, err := process.BuildReleased(ctx, ".", commit); err != nil {
			return err
		}
	}
	return nil
}
