// Command registry runs Apicurio Registry in the foreground until Ctrl-C. With --download it only gets what the tests in test/realregistry need.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/statefun-kafka/statefun-kafka/test/harness/realregistry"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
)

func main() {
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "registry:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	download := flag.Bool("download", false, "only get the registry, a Java for it, and Confluent's Python client")
	flag.Parse()
	if flag.NArg() > 0 {
		return fmt.Errorf("unknown argument %q; see -help", flag.Arg(0))
	}
	if *download {
		_, err := sdks.ConfluentClient(ctx)
		return errors.Join(err, realregistry.Download(ctx))
	}
	folder, err := os.MkdirTemp("", "realregistry-")
	if err != nil {
		return fmt.Errorf("make a folder for the log: %w", err)
	}
	r, err := realregistry.Start(ctx, folder)
	if err != nil {
		return err
	}
	fmt.Printf("registry=%s version=%s pid=%d log=%s\n", r.URL(), realregistry.Version, r.PID(), r.Log)
	select {
	case <-ctx.Done():
	case <-r.Done():
		return fmt.Errorf("the registry ended by itself; see its log %s", r.Log)
	}
	r.Kill()
	return os.RemoveAll(folder)
}
