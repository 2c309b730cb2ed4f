// Command database is the part of make chaos that writes to PostgreSQL. A function in Python and one
// in Go copy a topic into a table without a unique key, through kills of workers, servers and the
// database, a cut log and a replayed dead letter. Each row and each published record must be there once.
//
// Its tests try statefun.Once with three drivers. It is a module of its own, so that the programs of
// users do not depend on them.
package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"syscall"
	"time"
)

func main() {
	seed := flag.Uint64("seed", 0, "seed of the order, the times and the victims of faults; 0 takes one from the clock")
	addr := flag.String("serve", "", "only serve the Go function at this address, as the run does")
	flag.Parse()
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	var err error
	if *addr != "" {
		err = serve(ctx, *addr)
	} else {
		err = playSeed(ctx, cmp.Or(*seed, uint64(time.Now().UnixMilli())))
	}
	cancel()
	if err != nil {
		fmt.Fprintln(os.Stderr, "database:", err)
		os.Exit(1)
	}
}

func playSeed(ctx context.Context, seed uint64) error {
	dir, err := os.MkdirTemp("", "statefun-database-")
	if err != nil {
		return err
	}
	began, r := time.Now(), &run{site: site{dir: dir}, random: rand.New(rand.NewPCG(seed, 0))}
	if err := r.play(ctx); err != nil {
		return fmt.Errorf("%w\n  repeat: go -C test/database run . --seed %d\n  logs: %s", err, seed, dir)
	}
	fmt.Printf("database, seed %d: good, %v\n", seed, time.Since(began).Round(time.Second))
	return os.RemoveAll(dir)
}
