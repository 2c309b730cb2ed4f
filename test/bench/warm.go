package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// warmInputs go through the bare loop for each transaction of the warm-up. That loop makes the smallest and so the most requests of all.
	warmInputs = 5
	// warmLoops run transactions side by side, so that the broker does not wait for a client.
	warmLoops = 8
	// warmRecords go round in each of these loops.
	warmRecords = 20
	// warmFor ends the transactions on a machine that is too slow for all of them.
	warmFor = 4 * time.Minute
	// warmPatience bounds each of the two parts of the warm-up.
	warmPatience = 5 * time.Minute
)

// warm puts the broker to work before anything counts. The JVM compiles a method fully only after 5,000 to 15,000 calls. A latency scenario
// makes a few thousand transactions, so on a new broker it would measure the interpreter, and the compiler beside it.
func (l *lab) warm(ctx context.Context, transactions int) error {
	if transactions == 0 {
		return nil
	}
	began := time.Now()
	if err := l.warmPlain(ctx, warmInputs*transactions); err != nil {
		return fmt.Errorf("warm up the broker: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, warmPatience)
	defer cancel()
	var loops sync.WaitGroup
	var made atomic.Int64
	late := time.Now().Add(warmFor)
	more := func() bool { return time.Now().Before(late) && made.Add(1) <= int64(transactions) }
	failures := make([]error, warmLoops)
	for i := range warmLoops {
		loops.Go(func() {
			failures[i] = l.warmTransactions(ctx, fmt.Sprint("bench-warm-", i), more)
		})
	}
	loops.Wait()
	if err := errors.Join(failures...); err != nil {
		return fmt.Errorf("warm up the broker's transactions: %w", err)
	}
	slog.Info("warmed the broker up", "transactions", min(made.Load(), int64(transactions)), "took", time.Since(began).Round(time.Second))
	return nil
}

func (l *lab) warmPlain(ctx context.Context, inputs int) (err error) {
	w := newWorkload(inputs, 1+inputs/10)
	in, err := l.backlog(ctx, "warm", w)
	if err != nil {
		return err
	}
	r, err := l.newRun(ctx, systems()[0], job{scenario: "warm", in: in, target: "bench/counter", work: w, partitions: partitions})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.end()) }()
	if err := r.start(); err != nil {
		return err
	}
	return r.await(ctx, inputs, warmPatience)
}

// warmTransactions sends records round a topic. Each round asks of the broker what a worker's commit does: records for several partitions,
// the offsets of a group, the markers, and a fetch that waits for them.
func (l *lab) warmTransactions(ctx context.Context, topic string, more func() bool) error {
	if err := l.createTopic(ctx, topic, partitions); err != nil {
		return err
	}
	if err := newWorkload(warmRecords, warmRecords).produceAll(ctx, l.client, topic, warmRecords); err != nil {
		return err
	}
	session, err := kgo.NewGroupTransactSession(kgo.SeedBrokers(l.brokers), kgo.TransactionalID(topic), kgo.ConsumerGroup(topic), kgo.ConsumeTopics(topic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ProducerLinger(0),
		kgo.UnknownTopicRetries(newTopicRetries))
	if err != nil {
		return fmt.Errorf("open the client: %w", err)
	}
	defer session.Close()
	for more() {
		fetches := session.PollFetches(ctx)
		if err := errors.Join(fetches.Err(), session.Begin()); err != nil {
			return err
		}
		var first firstError
		fetches.EachRecord(func(r *kgo.Record) {
			session.Produce(ctx, &kgo.Record{Topic: topic, Key: r.Key, Value: r.Value}, first.promise)
		})
		if _, err := session.End(ctx, kgo.TryCommit); err != nil || first.get() != nil {
			return errors.Join(err, first.get())
		}
	}
	return nil
}
