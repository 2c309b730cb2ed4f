// Command limit is what Kafka itself can do on this machine: a loop that reads records, counts them in a map and writes them in transactions,
// with their offsets. It calls no function and stores no state.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/test/bench/record"
)

func main() {
	brokers := flag.String("brokers", "", "address of one broker")
	name := flag.String("app", "limit", "consumer group and transactional id")
	in := flag.String("topic", "", "topic to read from its start")
	out := flag.String("egress-topic", "", "topic to write")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	if err := run(ctx, *brokers, *name, *in, *out); err != nil && ctx.Err() == nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context, brokers, name, in, out string) error {
	session, err := kgo.NewGroupTransactSession(
		kgo.SeedBrokers(brokers), kgo.ConsumerGroup(name), kgo.TransactionalID(name), kgo.ConsumeTopics(in),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(100*time.Millisecond),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MaxBufferedRecords(1_000_000),
		kgo.FetchMaxPartitionBytes(4<<20), // each poll is one transaction, and the broker delays the next one under the same id
	)
	if err != nil {
		return fmt.Errorf("open the client: %w", err)
	}
	defer session.Close()
	counts := map[string]*int64{}
	for {
		fetches := session.PollFetches(ctx)
		if err := errors.Join(fetches.Err(), session.Begin()); err != nil {
			return fmt.Errorf("read and begin: %w", err)
		}
		written := kgo.AbortingFirstErrPromise(session.Client())
		fetches.EachRecord(func(r *kgo.Record) {
			n := counts[string(r.Key)]
			if n == nil {
				n = new(int64)
				counts[string(r.Key)] = n
			}
			*n++
			record.SetCount(r.Value, *n)
			session.Produce(ctx, &kgo.Record{Topic: out, Key: r.Key, Value: r.Value}, written.Promise())
		})
		committed, err := session.End(ctx, kgo.TryCommit)
		if err := errors.Join(err, written.Err()); err != nil {
			return fmt.Errorf("commit: %w", err)
		}
		if !committed {
			return errors.New("a transaction was aborted, and the counts are ahead of it")
		}
	}
}
