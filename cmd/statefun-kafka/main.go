// Command statefun-kafka runs stateful functions on Kafka. Package internal/cli/commands lists its commands.
package main

import (
	"context"
	"os"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/cli/commands"
	"github.com/statefun-kafka/statefun-kafka/internal/headroom"
)

// version may be set by the build: -ldflags "-X main.version=v1.2.3". Otherwise it comes from package internal/version.
var version string

func main() {
	headroom.Manage()
	ctx, release := cli.StopOnSignal(context.Background(), os.Exit)
	p := &cli.Program{In: os.Stdin, Out: os.Stdout, Err: os.Stderr, LookupEnv: os.LookupEnv, Version: version}
	code := p.Execute(ctx, commands.NewRoot(p), os.Args[1:])
	release()
	os.Exit(code)
}
