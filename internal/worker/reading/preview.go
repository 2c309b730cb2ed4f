package reading

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// Preview is a part of a mailbox, of which only the targets were read.
type Preview struct {
	Partition int32
	End       int64
	Last      map[protocol.TypeName]int64 // the offset of the last message for each function
	RowsEnd   int64                       // the offset behind the last row of a table; 0: there is none
}

// PreviewMailboxes reads partitions of the mailbox from the given offsets on, until stop is called. It keeps no message, and so waits for no limit.
// The loop runs found, perhaps also after stop.
func (rs *Readers) PreviewMailboxes(from map[int32]int64, found func(Preview)) (stop func()) {
	start := map[string]map[int32]kgo.Offset{rs.Mailbox: {}}
	for partition, offset := range from {
		start[rs.Mailbox][partition] = kgo.NewOffset().At(offset)
	}
	client, err := rs.ClusterOf(rs.Mailbox).Settings.Open(
		kgo.ConsumePartitions(start), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(), kgo.FetchMaxBytes(fetchMailboxBytes))
	if err != nil {
		rs.Fail(fmt.Errorf("open a client to read: %w", err))
		return func() {}
	}
	ctx, stop := context.WithCancel(rs.ctx)
	tables := rs.tables
	rs.Spawn(func() {
		defer kafka.CloseReader(client, start)
		for ctx.Err() == nil {
			fetches := client.PollFetches(ctx)
			fetches.EachPartition(func(p kgo.FetchTopicPartition) {
				if preview := previewOf(p, tables); preview.End > 0 {
					rs.Post(func() { found(preview) })
				}
			})
			if fetches.Err() != nil { // the mailbox's own reader reports it
				backoff.Sleep(ctx, fetchRetry)
			}
		}
	})
	return stop
}

func previewOf(p kgo.FetchTopicPartition, tables []string) Preview {
	preview := Preview{Partition: p.Partition, Last: map[protocol.TypeName]int64{}}
	for _, r := range p.Records {
		if e, err := protocol.ParseEnvelope(r.Value); err == nil && !r.Attrs.IsControl() {
			preview.Last[e.Target.Type] = r.Offset
			if mayBeRow(e, tables) {
				preview.RowsEnd = r.Offset + 1
			}
		}
		preview.End = r.Offset + 1
	}
	return preview
}
