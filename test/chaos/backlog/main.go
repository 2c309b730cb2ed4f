// Command backlog is the part of make chaos that tests backlogOrder: time. Three workers run a join
// with prices, a deduplication, a last status and a flushed buffer.
//
// With kills and outages, each id must have the output that it has in the undisturbed run. With wrong
// clocks the results may differ, but nothing may stall, be lost, or pass an earlier record of its
// partition. Further runs read the histories of random programs, also beside a worker of the previous
// release. The last run passes a backlog of wide calls between such a worker and one of this version.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
)

type options struct {
	seed                         uint64
	worker, brokers, order, only string
	dir, earlier                 string
}

// A trial is one kind of run.
type trial struct {
	name                string
	faults, wrongClocks bool
	programs            bool // random ones, in place of the stories
	mixed               bool // the first worker is of the previous release
	wide                bool // see wideRun
}

var trials = []trial{
	{name: "undisturbed"}, {name: "faults", faults: true}, {name: "clocks", faults: true, wrongClocks: true},
	{name: "programs", programs: true}, {name: "mixed", programs: true, mixed: true},
	{name: "wide", mixed: true, wide: true},
}

func main() {
	var o options
	flag.Uint64Var(&o.seed, "seed", 0, "seed of partitions, clocks and faults; 0 takes one from the clock")
	flag.StringVar(&o.worker, "worker", "", "the worker's program; default: built from this repository")
	flag.StringVar(&o.brokers, "brokers", "", "address of a broker; default: a Kafka of its own")
	flag.StringVar(&o.order, "order", "time", "backlogOrder; with arrival, the run with faults fails")
	flag.StringVar(&o.only, "only", "", "one run: undisturbed, faults, clocks, programs, mixed or wide")
	flag.StringVar(&o.earlier, "earlier", "", "the other program of the runs mixed and wide; default: the previous release, built from the history")
	flag.Parse()
	o.seed = cmp.Or(o.seed, uint64(time.Now().UnixMilli()))
	if err := o.play(); err != nil {
		fmt.Fprintf(os.Stderr, "backlog: %v\n  repeat: go run ./test/chaos/backlog --seed %d\n  logs: %s\n", err, o.seed, o.dir)
		os.Exit(1)
	}
	_ = os.RemoveAll(o.dir)
}

func (o *options) play() (err error) {
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	if o.dir, err = os.MkdirTemp("", "statefun-backlog-"); err != nil {
		return err
	}
	if o.worker == "" {
		o.worker = filepath.Join(o.dir, "statefun-kafka")
		if err := process.Build(ctx, o.worker); err != nil {
			return err
		}
	}
	if o.brokers == "" {
		kafka, err := realkafka.StartCluster(ctx, realkafka.Options{Version: realkafka.Version4, Dir: filepath.Join(o.dir, "kafka")})
		if err != nil {
			return err
		}
		defer func() { _ = kafka.Kill() }()
		o.brokers = kafka.Addr()
	}
	var results []error
	for _, t := range trials {
		if o.only == "" || o.only == t.name {
			results = append(results, o.playTrial(ctx, t))
		}
	}
	if len(results) == 0 {
		return fmt.Errorf("no run is called %q", o.only)
	}
	return errors.Join(results...)
}

func (o *options) playTrial(ctx context.Context, t trial) (err error) {
	if t.mixed && o.earlier == "" {
		if o.earlier, err = process.BuildReleased(ctx, ".", process.Previous); err != nil {
			return err
		}
	}
	if t.wide {
		return o.playWide(ctx, t)
	}
	if t.programs {
		return o.playPrograms(ctx, t)
	}
	began, r := time.Now(), o.newRun(t)
	if err := r.play(ctx); err != nil {
		return fmt.Errorf("%s: %w", t.name, err)
	}
	fmt.Printf("backlog in the order of time, %s, seed %d: good, %d ids of each function, %d of them written on time, %v\n",
		t.name, o.seed, r.groups*groupSize, r.punctualGroups()*groupSize, time.Since(began).Round(time.Second))
	return nil
}
