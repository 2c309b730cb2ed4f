package main

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/benchmark/plot"
	"github.com/statefun-kafka/statefun-kafka/router"
	"github.com/statefun-kafka/statefun-kafka/test/bench/record"
)

const (
	idFromKey   = "id-key"
	idFromField = "id-field"
	idByTime    = "id-field-time"
)

// crossings ask what an id from a field costs at worst. Two workers drain the same values. With keys, each record lies in the partition of its id.
// Without keys, each lies in a partition of the other worker. The third drain also sorts them by time.
func crossings(o options) []scenario {
	records := (o.Records + 3) / 4
	one := func(name, how string) scenario {
		title := fmt.Sprintf("two workers drain %s JSON records of 21 fields over %s ids, %s", plot.Thousands(records), plot.Thousands(o.IDs), how)
		return scenario{name, title, true, drainView, func(ctx context.Context, l *lab, s system) (result, error) {
			return l.drainByTwo(ctx, s, name, newWorkload(records, o.IDs))
		}}
	}
	return []scenario{
		one(idFromKey, "with keys"), one(idFromField, "with the id from a field, all crossing to the other worker"),
		one(idByTime, "all crossing, with backlogOrder: time"),
	}
}

func (l *lab) drainByTwo(ctx context.Context, s system, name string, w *workload) (res result, err error) {
	const valueType = "valueType: bench/record"
	keys, crossing := valueType+"\n      valueFormat: json", 0
	if name != idFromKey {
		keys, crossing = keys+"\n      id: {field: id}", len(w.ids)
	}
	renamed := []string{valueType, keys}
	if name == idByTime {
		renamed = append(renamed, "application\nspec:", "application\nspec:\n  backlogOrder: time")
	}
	in := fmt.Sprintf("bench-in-%s-%d", name, l.runs)
	if err := l.createTopic(ctx, in, partitions); err != nil {
		return res, err
	}
	f, err := l.newFleet(ctx, s, job{scenario: name, in: in, target: "bench/order", work: w, readLater: true, renamed: renamed},
		fleetPlan{workers: 2, partitions: partitions, batch: manyInputs})
	if err != nil {
		return res, err
	}
	defer func() { err = errors.Join(err, f.end(), f.deleteTopics(ctx, in)) }()
	if err := f.whole(ctx, 0); err != nil {
		return res, err
	}
	if err := f.writeOrders(ctx); err != nil {
		return res, err
	}
	f.started = time.Now()
	if res, err = f.measureDrain(ctx, f); err != nil {
		return res, err
	}
	if crossed := f.readFromMailbox(ctx); crossed != crossing {
		res.Problems = append(res.Problems, fmt.Sprintf("%d records came through the mailbox topic, want %d", crossed, crossing))
	}
	return res, nil
}

// writeOrders writes the backlog when it is known who owns which partition. It is one transaction, so that the workers begin when the producer is done.
func (f *fleet) writeOrders(ctx context.Context) error {
	held, _, err := f.owned(ctx)
	if err != nil {
		return err
	}
	ours, theirs, opposite := held[f.crew[0].name], held[f.crew[1].name], map[int32]int32{}
	for i := range min(len(ours), len(theirs)) {
		opposite[ours[i]], opposite[theirs[i]] = theirs[i], ours[i]
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(f.lab.brokers), kgo.TransactionalID(f.in), kgo.TransactionTimeout(10*time.Minute),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return fmt.Errorf("make the producer of %s: %w", f.in, err)
	}
	defer cl.Close()
	if err := cl.BeginTransaction(); err != nil {
		return fmt.Errorf("begin the backlog of %s: %w", f.in, err)
	}
	var first firstError
	for seq, number := range f.work.ids {
		id := record.ID(number)
		r := &kgo.Record{Topic: f.in, Partition: router.Partition(id, partitions), Key: []byte(id), Value: record.OrderWithID(uint64(seq), id)}
		if f.scenario != idFromKey {
			r.Key, r.Partition = nil, opposite[r.Partition]
		}
		cl.Produce(ctx, r, first.promise)
	}
	if err := errors.Join(cl.Flush(ctx), first.get()); err != nil {
		return fmt.Errorf("write the backlog to %s: %w", f.in, err)
	}
	syscall.Sync() // Otherwise the workers would run while the backlog goes to the disk.
	return cl.EndTransaction(ctx, kgo.TryCommit)
}

func (f *fleet) readFromMailbox(ctx context.Context) (records int) {
	for _, w := range f.crew {
		_, text := f.get(ctx, w, "/metrics")
		sum, _ := metric(text, fmt.Sprintf(`statefun_worker_records_total{topic="%s-mailbox"}`, f.name))
		records += int(sum)
	}
	return records
}
