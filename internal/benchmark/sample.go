package benchmark

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// quiet is how long no record comes until the sample has to do with those that came: a topic can end with records that were never
// committed, which no reader sees.
const quiet = 10 * time.Second

// Sample copies about n of the last records of a topic. It joins no group and commits nothing.
func Sample(ctx context.Context, m *module.Module, topic string, n int, options ...kgo.Opt) ([]*kgo.Record, error) {
	reads, err := readerOf(m, topic)
	if err != nil {
		return nil, err
	}
	client, err := reads.With(options...).Open(kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords()) // one may be the last of a partition
	if err != nil {
		return nil, err
	}
	defer client.Close()
	offsets, ends, err := lastOffsets(ctx, client, topic, n)
	if err != nil {
		return nil, fmt.Errorf("look up the last records of topic %s: %w", topic, err)
	}
	client.AddConsumePartitions(map[string]map[int32]kgo.Offset{topic: offsets})
	var records []*kgo.Record
	for len(ends) > 0 && len(records) < n {
		waiting, cancel := context.WithTimeout(ctx, quiet)
		fetches := client.PollFetches(waiting)
		cancel()
		if err := fetches.Err(); err != nil && !errors.Is(err, context.DeadlineExceeded) {
			return nil, fmt.Errorf("read topic %s: %w", topic, err)
		}
		if fetches.NumRecords() == 0 && len(records) == 0 {
			return nil, fmt.Errorf("no record of topic %s has come for %s: look at the brokers, or give records as arguments", topic, quiet)
		}
		if fetches.NumRecords() == 0 {
			break
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if !r.Attrs.IsControl() {
				records = append(records, r)
			}
			if r.Offset+1 >= ends[r.Partition] {
				delete(ends, r.Partition)
			}
		})
	}
	if len(records) == 0 {
		return nil, fmt.Errorf("topic %s has no records to copy: give records as arguments", topic)
	}
	return records[:min(n, len(records))], nil
}

// readerOf has the settings of the ingress that reads the topic, which may be on another cluster than the application.
func readerOf(m *module.Module, topic string) (kafka.Settings, error) {
	for i := range m.Ingresses {
		in := &m.Ingresses[i]
		if in.OtherCluster != nil && slices.ContainsFunc(in.Topics, func(t module.IngressTopic) bool { return t.Topic == topic }) {
			return kafka.ForIngress(in)
		}
	}
	reads, _, err := kafka.ForModule(m, m.Brokers)
	return reads, err
}

// lastOffsets are where the last records of each partition begin, and the offsets behind them.
func lastOffsets(ctx context.Context, client *kgo.Client, topic string, n int) (offsets map[int32]kgo.Offset, behind map[int32]int64, err error) {
	admin := kadm.NewClient(client)
	ends, err := admin.ListCommittedOffsets(ctx, topic)
	if err != nil {
		return nil, nil, err
	}
	starts, err := admin.ListStartOffsets(ctx, topic)
	if err = errors.Join(err, ends.Error()); err != nil {
		return nil, nil, err
	}
	offsets, behind = map[int32]kgo.Offset{}, map[int32]int64{}
	each := int64(max(n, 1000)) // every other one may be the marker of a transaction
	ends.Each(func(end kadm.ListedOffset) {
		start, _ := starts.Lookup(topic, end.Partition)
		if end.Offset > start.Offset {
			offsets[end.Partition] = kgo.NewOffset().At(max(end.Offset-each, start.Offset))
			behind[end.Partition] = end.Offset
		}
	})
	return offsets, behind, nil
}
