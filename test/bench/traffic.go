package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// batchHeader is the length of a record batch without its records.
const batchHeader = 61

// A trafficMark is a moment of a run: what everybody has used, and how much they have written.
type trafficMark struct {
	used      ledger
	ends      kadm.ListedOffsets
	httpBytes int64 // to and from the functions on this project's SDK
}

func (r *run) markTraffic(ctx context.Context, topics ...string) (m trafficMark, err error) {
	if m.used, err = r.ledger(); err != nil {
		return m, err
	}
	m.ends, err = r.lab.admin.ListEndOffsets(ctx, topics...)
	if err := errors.Join(err, m.ends.Error()); err != nil {
		return m, fmt.Errorf("list the ends of %s: %w", topics, err)
	}
	response, err := http.Get(strings.TrimSuffix(r.endpoint, "/functions") + "/traffic")
	if err != nil {
		return m, fmt.Errorf("read the function's traffic: %w", err)
	}
	defer response.Body.Close()
	_, err = fmt.Fscan(response.Body, &m.httpBytes)
	return m, err
}

// batchBytes adds up the record batches that a client fetches, at their size in the log.
type batchBytes struct{ atomic.Int64 }

func (b *batchBytes) OnFetchBatchRead(_ kgo.BrokerMetadata, _ string, _ int32, m kgo.FetchBatchMetrics) {
	b.Add(int64(batchHeader + m.CompressedBytes))
}

// readLog visits the records and transaction markers that a topic has got between two marks. It
// returns the fetched bytes, which can include batches that were written after the second mark.
// The size of the log's files would not do, because Kafka may compact them meanwhile.
func (l *lab) readLog(ctx context.Context, topic string, from, to trafficMark, visit func(*kgo.Record)) (int64, error) {
	starts := map[int32]kgo.Offset{}
	for partition, end := range to.ends[topic] {
		if start := from.ends[topic][partition].Offset; start < end.Offset {
			starts[partition] = kgo.NewOffset().At(start)
		}
	}
	if len(starts) == 0 {
		return 0, fmt.Errorf("nothing was written to %s", topic)
	}
	var fetched batchBytes
	client, err := kgo.NewClient(kgo.SeedBrokers(l.uncounted), kgo.KeepControlRecords(), kgo.WithHooks(&fetched),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: starts}))
	if err != nil {
		return 0, fmt.Errorf("open a reader of %s: %w", topic, err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, startPatience)
	defer cancel()
	for done := map[int32]bool{}; len(done) < len(starts); {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return 0, fmt.Errorf("read %s: %w", topic, err)
		}
		for k := range fetches.RecordsAll() {
			last := to.ends[topic][k.Partition].Offset - 1
			if k.Offset <= last {
				visit(k)
			}
			if k.Offset >= last {
				done[k.Partition] = true
			}
		}
	}
	return fetched.Load(), nil
}
