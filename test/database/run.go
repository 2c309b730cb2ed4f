package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

// A run produces the orders 0, 1, 2 and so on, and disturbs the site.
type run struct {
	site
	random   *rand.Rand
	produced atomic.Int64 // the orders in committed transactions
}

func (r *run) play(ctx context.Context) error {
	defer r.close()
	for _, step := range []func(context.Context) error{
		r.build, r.startPostgres, r.startKafka, r.startApplication, r.killUnderLoad, r.replay, r.cutLog, r.killUnderLoad, r.check,
	} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// produce writes transactions until it has enough. Half of the records have no key. Aborted
// transactions lie between the others, but none is the last.
func (r *run) produce(ctx context.Context, enough func(transactions int) bool) error {
	const size = 100
	client, err := kgo.NewClient(kgo.SeedBrokers(r.kafka.Addr()), kgo.TransactionalID(fmt.Sprint("load-", r.produced.Load())),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		return err
	}
	defer client.Close()
	for i := 1; process.Pause(ctx, 50*time.Millisecond); i++ {
		records, commits := make([]*kgo.Record, size), i%7 != 0
		for j := range records {
			records[j] = &kgo.Record{Topic: "orders", Partition: int32(j % partitions), Value: fmt.Appendf(nil, `{"n": %d}`, r.produced.Load()+int64(j))}
			if j < size/2 {
				records[j].Key = fmt.Append(nil, j)
			}
		}
		if err := cmp.Or(client.BeginTransaction(), client.ProduceSync(ctx, records...).FirstErr(), client.EndTransaction(ctx, kgo.TransactionEndTry(commits))); err != nil {
			return fmt.Errorf("produce orders: %w", err)
		}
		if !commits {
			continue
		}
		if r.produced.Add(size); enough(i) {
			return nil
		}
	}
	return ctx.Err()
}

func (r *run) killUnderLoad(ctx context.Context) error {
	var calm atomic.Bool
	both, ctx := errgroup.WithContext(ctx)
	both.Go(func() error { return r.produce(ctx, func(int) bool { return calm.Load() }) })
	both.Go(func() error { defer calm.Store(true); return r.kill(ctx) })
	return both.Wait()
}

// kill makes each kind of crash once, while both functions write.
func (r *run) kill(ctx context.Context) error {
	faults := [][]string{{"worker-0", "worker-1"}, {fmt.Sprint("worker-", r.random.IntN(2))}, {"python"}, {"go"}, {"postgres"}}
	for _, i := range r.random.Perm(len(faults)) {
		err := r.awaitMoreRows(ctx)
		if err != nil {
			return err
		}
		process.Pause(ctx, time.Duration(r.random.Int64N(int64(time.Second))))
		fmt.Printf("  after %d orders: kill %v\n", r.produced.Load(), faults[i])
		if faults[i][0] == "postgres" {
			err = cmp.Or(r.postgres.Crash(), r.postgres.Start(ctx))
		} else {
			err = r.killAndStart(faults[i]...)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// replay writes the refused order, which lies far below the highest offset by now.
func (r *run) replay(ctx context.Context) error {
	// The output of the later orders shows that the dead letters are committed.
	if err := cmp.Or(r.awaitWorkers(ctx), r.awaitOutput(ctx, r.produced.Load()-1), os.WriteFile(r.path("repaired"), nil, 0o644)); err != nil {
		return err
	}
	for _, language := range languages {
		cmd := exec.CommandContext(ctx, r.path("statefun-kafka"), "replay", "--function", language+"/store-"+language, "--yes", "--admin", r.running["worker-0"].Admin())
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("replay the dead letter of %s: %w\n%s", language, err, out)
		}
	}
	return r.awaitOutput(ctx, r.produced.Load())
}

// cutLog makes Kafka lose orders that are processed, as after a power failure. The next orders get their offsets.
func (r *run) cutLog(ctx context.Context) error {
	segments, _ := filepath.Glob(r.path("kafka/data/orders-*/*.log")) // check notices if there are none
	sizes, kept := map[string]int64{}, r.produced.Load()
	for _, name := range segments {
		info, err := os.Stat(name)
		if err != nil {
			return err
		}
		sizes[name] = info.Size()
	}
	lost := 3 + r.random.IntN(10)
	if err := r.produce(ctx, func(transactions int) bool { return transactions >= lost }); err != nil {
		return err
	}
	err := cmp.Or(r.awaitOutput(ctx, r.produced.Load()), r.kafka.Kill())
	for name, size := range sizes {
		err = errors.Join(err, os.Truncate(name, size))
	}
	if err != nil {
		return err
	}
	fmt.Printf("  after %d orders: cut the log back to %d\n", r.produced.Load(), kept)
	return r.kafka.Restart(ctx)
}
