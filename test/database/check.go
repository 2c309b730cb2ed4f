package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/test/chaos/audit"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// awaitMoreRows waits until both functions have written further rows.
func (r *run) awaitMoreRows(ctx context.Context) error {
	for _, language := range languages {
		var first *int
		var err error
		if !wait.Eventually(ctx, func() bool {
			var rows int
			err = r.db.QueryRowContext(ctx, "SELECT count(*) FROM orders WHERE sdk = $1", language).Scan(&rows)
			if err == nil && first == nil {
				first = &rows
			}
			return err == nil && rows > *first
		}) {
			return errors.Join(fmt.Errorf("%s writes no further rows", language), err)
		}
	}
	return nil
}

// awaitOutput waits until each function has published so many different orders.
func (r *run) awaitOutput(ctx context.Context, orders int64) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(r.kafka.Addr()), kgo.ConsumeTopics(languages...), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.FetchMaxWait(200*time.Millisecond))
	if err != nil {
		return err
	}
	defer client.Close()
	for seen := map[[2]string]bool{}; len(seen) < len(languages)*int(orders); {
		patient, cancel := context.WithTimeout(ctx, wait.Patience)
		fetches := client.PollFetches(patient)
		cancel()
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("the functions have published %d records for %d orders: %w", len(seen), orders, err)
		}
		fetches.EachRecord(func(record *kgo.Record) { seen[[2]string{record.Topic, string(record.Value)}] = true })
	}
	return nil
}

// check stops the workers before it counts, because duplicates may follow the last order.
func (r *run) check(ctx context.Context) error {
	err := errors.Join(r.awaitWorkers(ctx), r.awaitOutput(ctx, r.produced.Load()), r.running["worker-0"].Stop(), r.running["worker-1"].Stop())
	r.db.SetMaxIdleConns(0) // They may be from before the last crash.
	for _, language := range languages {
		err = errors.Join(err, r.checkLanguage(ctx, language))
	}
	return err
}

func (r *run) checkLanguage(ctx context.Context, language string) error {
	var rows, different, reused, repeated, ranges, published int64
	err := errors.Join(
		r.db.QueryRowContext(ctx, `SELECT count(*), count(DISTINCT n), count(*) - count(DISTINCT place),
			(SELECT sum(records) FROM repeats WHERE sdk = $1),
			(SELECT count(*) FROM statefun_written WHERE function_name = $1 || '/store-' || $1 AND stop_offset > 0)
			FROM orders WHERE sdk = $1`, language).Scan(&rows, &different, &reused, &repeated, &ranges),
		audit.Application{Brokers: []string{r.kafka.Addr()}}.Read(ctx, language, func(*kgo.Record) { published++ }))
	switch orders := r.produced.Load(); {
	case err != nil:
		return err
	case rows != orders || different != orders || published != orders:
		return fmt.Errorf("for %d orders, %s has written %d rows, of which %d differ, and has published %d records", orders, language, rows, different, published)
	case repeated == 0 || reused == 0:
		return fmt.Errorf("unproven: %s got %d written records again, and %d with reused offsets", language, repeated, reused)
	}
	fmt.Printf("  %s: %d rows, each once, in %d ranges; %d written records came again, and %d had reused offsets\n", language, rows, ranges, repeated, reused)
	return nil
}
