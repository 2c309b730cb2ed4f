package cluster

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
)

// This file reads a log batch by batch, to learn what a consumer does not tell.

// step is what a log has from an offset to the end of the next batch.
type step struct {
	kgo.FetchPartition          // with control records
	behind             Position // behind the batch; at the offset itself if the leader has sent no batch
}

// stepFrom reads one batch.
func (c *Client) stepFrom(ctx context.Context, topic string, partition int32, offset int64, isolation int8) (s step, err error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	l, err := c.leaderOf(ctx, topic, partition)
	if err != nil {
		return s, err
	}
	answer, err := c.fetchFrom(ctx, l, topicPartition{topic, partition}, offset, 1, isolation)
	if err != nil {
		return s, err
	}
	var batch kmsg.RecordBatch
	if batch.ReadFrom(answer.RecordBatches) == nil && batch.Magic == 2 {
		const offsetAndLength = 8 + 4
		answer.RecordBatches = answer.RecordBatches[:offsetAndLength+batch.Length]
	}
	options := kgo.ProcessFetchPartitionOpts{Offset: offset, KeepControlRecords: true, Topic: topic, Partition: partition}
	if isolation == readCommitted {
		options.IsolationLevel = kgo.ReadCommitted()
	}
	s.behind = Position{TopicID: l.topicID, Epoch: batch.PartitionLeaderEpoch}
	s.FetchPartition, s.behind.Offset = kgo.ProcessFetchPartition(options, answer, kafka.PartitionDecompressor(), nil)
	return s, s.Err
}

// SkipEmpty returns the position behind the batches from an offset on that have nothing for a consumer,
// because they were compacted or aborted, and the last stable offset. Unlike Empty, it goes only by
// batches that it has seen, so a position may be moved by its result.
func (c *Client) SkipEmpty(ctx context.Context, topic string, partition int32, from int64) (to Position, stable int64, err error) {
	for to.Offset = from; ; {
		s, err := c.stepFrom(ctx, topic, partition, to.Offset, readCommitted)
		switch {
		case err != nil:
		case len(s.Records) > 0 || to.Offset >= s.LastStableOffset:
			return to, s.LastStableOffset, nil
		case s.behind.Offset > to.Offset:
			to = s.behind
			continue
		default:
			err = kerr.OffsetNotAvailable
		}
		return to, 0, fmt.Errorf("read %s partition %d from offset %d: %w", topic, partition, to.Offset, err)
	}
}

// HasMarker reports whether a marker of a producer follows one of its records, so that the transaction
// of that record has ended. It fails while the log ends in a hidden fence, because an empty answer
// proves nothing. A record or a marker follows each fence, so the caller can ask again.
func (c *Client) HasMarker(ctx context.Context, topic string, partition int32, producer, record int64) (bool, error) {
	for offset := record + 1; ; {
		s, err := c.stepFrom(ctx, topic, partition, offset, readUncommitted)
		switch {
		case err != nil:
		case len(s.Records) > 0 && s.Records[0].ProducerID == producer && kafka.IsMarker(s.Records[0]):
			return true, nil
		case s.behind.Offset == s.HighWatermark:
			return false, nil
		case s.behind.Offset > offset:
			offset = s.behind.Offset
			continue
		default:
			err = kerr.OffsetNotAvailable
		}
		return false, fmt.Errorf("read %s partition %d from offset %d: %w", topic, partition, offset, err)
	}
}

// OnlyControlRecords reports whether each offset below an end has a control record. An offset without
// any record counts only as a fence, because compaction may have removed a record there.
func (c *Client) OnlyControlRecords(ctx context.Context, topic string, partition int32, end int64) (bool, error) {
	for offset := range end {
		s, err := c.stepFrom(ctx, topic, partition, offset, readUncommitted)
		if err != nil {
			return false, fmt.Errorf("read %s partition %d from offset %d: %w", topic, partition, offset, err)
		}
		shown := len(s.Records) > 0 && s.Records[0].Offset == offset
		control := shown && s.Records[0].Attrs.IsControl()
		if !shown {
			control, err = c.isFence(ctx, topic, partition, offset, nil)
		}
		if err != nil || !control {
			return false, err
		}
	}
	return true, nil
}
