// Command released builds the program of the previous release and keeps it in the user's cache folder,
// so that the tests which run it download nothing. Run it in the top folder:
//
//	go run ./test/harness/process/released
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

func main() {
	if err := build(); err != nil {
		fmt.Fprintln(os.Stderr, "released:", err)
		os.Exit(1)
	}
}

func build() error {
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	_, err := process.BuildReleased(ctx, ".", process.Previous)
	return err
}
