package main

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// afterFill lets a system process the first inputs and commit their j.filled outputs. It then
// reveals the other inputs at once, and calls measure. A shared backlog cannot do that: the worker
// reads ahead, so its first calls would take inputs of both parts to an empty state.
func (l *lab) afterFill(ctx context.Context, s system, j job, inputs *workload, first int, measure func(*run) (result, error)) (res result, err error) {
	j.in, j.partitions = fmt.Sprintf("bench-in-%s-%d", j.scenario, l.runs), partitions
	if err := l.createTopic(ctx, j.in, partitions); err != nil {
		return res, err
	}
	r, err := l.newRun(ctx, s, j)
	if err != nil {
		return res, err
	}
	defer func() { err = errors.Join(err, r.end(), r.deleteTopics(ctx, j.in)) }()
	if err := errors.Join(inputs.produceAll(ctx, l.client, j.in, first), r.start()); err != nil {
		return res, err
	}
	if err := r.await(ctx, j.filled, s.patience); err != nil {
		return res, err
	}
	r.reader.stop() // Another reader checks all outputs after the drain.
	r.reader = nil
	if err := l.produceAtOnce(ctx, j.in, inputs, first); err != nil {
		return res, err
	}
	r.started = time.Now()
	return measure(r)
}

// produceAtOnce writes the inputs from a number on in one transaction.
func (l *lab) produceAtOnce(ctx context.Context, topic string, inputs *workload, from int) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(l.uncounted), kgo.TransactionalID(topic), kgo.TransactionTimeout(10*time.Minute),
		kgo.MaxBufferedRecords(100_000), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return fmt.Errorf("make the producer of %s: %w", topic, err)
	}
	defer cl.Close()
	if err := cl.BeginTransaction(); err != nil {
		return fmt.Errorf("begin the backlog of %s: %w", topic, err)
	}
	if err := inputs.produce(ctx, cl, topic, from, len(inputs.ids)); err != nil {
		return err
	}
	syscall.Sync() // Otherwise the system would run while the backlog goes to the disk.
	return (&hidden{cl}).reveal(ctx)
}
