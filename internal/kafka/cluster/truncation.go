package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// Position is how far the log of a partition is known to have reached.
type Position struct {
	TopicID [16]byte
	Offset  int64 // behind the last record
	Epoch   int32 // a leader epoch that the partition has had; negative: none is known
	// Covers says that no record below Offset had a newer epoch than Epoch. Only then is a cut found after the log has grown past Offset again.
	Covers bool
}

// isNewerThan reports whether a leader is stale. Without topic ids, a lower epoch may also be that of a topic that was created again.
func (p Position) isNewerThan(l leader) bool {
	return state.HasTopicID(p.TopicID) && p.TopicID == l.topicID && 0 <= l.epoch && l.epoch < p.Epoch
}

// Truncation is the result of comparing a position with the log.
type Truncation struct {
	TopicID [16]byte // of the topic as it is now. The log of another topic is not compared
	End     int64    // the high watermark
	Cut     bool     // records below the position are gone
	NewFrom int64    // after a cut, the offset from which leader epochs prove the records to be new; -1: they prove nothing
}

// Truncations decides whether the logs of a topic were cut off below the positions of their partitions. It is the one place that does so.
//
// It believes only a leader that is at least as new as the position, and that no other replica contradicts. An error means neither "cut" nor "not cut":
// the caller has to ask again.
func (c *Client) Truncations(ctx context.Context, topic string, positions map[int32]Position) (map[int32]Truncation, error) {
	all := map[int32]Truncation{}
	if len(positions) == 0 {
		return all, nil
	}
	ends, err := c.confirmedEnds(ctx, topic, positions)
	if err != nil {
		return nil, err
	}
	for partition, at := range positions {
		if all[partition], err = c.truncation(ctx, ends[topicPartition{topic, partition}], at); err != nil {
			return nil, fmt.Errorf("compare offset %d with the log of topic %s partition %d: %w", at.Offset, topic, partition, err)
		}
	}
	return all, nil
}

// truncation compares one position with its log. ListOffsets and OffsetForLeaderEpoch can only raise
// the suspicion of a cut. Fetches have to prove it, because records behind a cut are processed as new.
// Redpanda, for one, says that an epoch of which it has no segment ends at the start of the log.
func (c *Client) truncation(ctx context.Context, end *listing, at Position) (t Truncation, err error) {
	t = Truncation{TopicID: end.leader.topicID, End: end.Offset, NewFrom: -1}
	if !state.SameTopic(at.TopicID, t.TopicID) {
		return t, nil
	}
	elected := at.Covers && at.Epoch >= 0 && end.leader.epoch > at.Epoch
	if elected {
		if told, err := c.askEpochEnd(ctx, end, at.Epoch); err != nil || told >= at.Offset {
			return t, err
		}
	}
	if t.End < at.Offset {
		if t.End, err = c.fetchEnd(ctx, end, at.Offset); err != nil {
			return t, err
		}
	}
	kept := min(t.End, at.Offset)
	if elected {
		kept, err = c.searchEpochEnd(ctx, end, at.Epoch, kept)
		t.NewFrom = kept
	}
	t.Cut = kept < at.Offset
	return t, err
}

// fetchEnd returns the high watermark of a log that was listed as ending below a position. The result
// is below the position only if the leader also refuses to read from the position.
func (c *Client) fetchEnd(ctx context.Context, end *listing, position int64) (int64, error) {
	answer, err := c.fetchBatch(ctx, end, position)
	switch {
	case errors.Is(err, kerr.OffsetOutOfRange):
		answer, err = c.fetchBatch(ctx, end, end.Offset)
	case err == nil && answer.HighWatermark < position:
		err = fmt.Errorf("its leader has that offset, but the high watermark is still %d", answer.HighWatermark)
	}
	if err != nil {
		return 0, err
	}
	return max(end.Offset, answer.HighWatermark), nil
}

// confirmedEnds returns the end and the leader of each partition that has a position.
func (c *Client) confirmedEnds(ctx context.Context, topic string, positions map[int32]Position) (listings, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	ends, err := c.admin.list(ctx, query{topics: []string{topic}, partitions: slices.Collect(maps.Keys(positions)), timestamp: logEnd, positions: positions})
	if err != nil {
		return nil, fmt.Errorf("list the end offsets of %s: %w", topic, err)
	}
	for partition := range positions {
		end := cmp.Or(ends[topicPartition{topic, partition}], &listing{})
		if end.Topic == "" || end.Err != nil {
			return nil, fmt.Errorf("list the end offset of topic %s partition %d: %w", topic, partition, orMissing(end.Err))
		}
	}
	return ends, nil
}

// InRange reports whether a consumer can go on at a position, although a broker has answered OFFSET_OUT_OF_RANGE or its client has reported a loss. Then
// that broker was stale or wrong, and InRange makes the consumer look for the leader again.
func InRange(ctx context.Context, consumer *kgo.Client, topic string, partition int32, at Position) (bool, error) {
	c := New(consumer)
	found, err := c.Truncations(ctx, topic, map[int32]Position{partition: at})
	if t := found[partition]; err != nil || t.Cut || !state.SameTopic(at.TopicID, t.TopicID) {
		return false, err
	}
	first, err := c.Start(ctx, topic, partition)
	if err != nil || at.Offset < first {
		return false, err
	}
	consumer.ForceMetadataRefresh()
	return true, nil
}

// askEpochEnd returns -1 if the leader does not know the epoch.
func (c *Client) askEpochEnd(ctx context.Context, end *listing, epoch int32) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	request := kmsg.NewPtrOffsetForLeaderEpochRequest()
	request.ReplicaID = -1
	request.Topics = []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: end.Topic, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{
		{Partition: end.Partition, CurrentLeaderEpoch: end.leader.current, LeaderEpoch: epoch},
	}}}
	response, err := request.RequestWith(ctx, c.Requests.Broker(int(end.leader.broker)))
	if err != nil {
		return 0, err
	}
	if len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1 {
		return 0, kerr.UnknownTopicOrPartition
	}
	answer := response.Topics[0].Partitions[0]
	return answer.EndOffset, kerr.ErrorForCode(answer.ErrorCode)
}

// searchEpochEnd returns the offset at which the records of newer leader epochs begin, or limit if
// there are none below it. It is a binary search of the log, where each batch has the epoch of its
// leader. The search begins with the last batch, which alone decides for a log that is whole.
func (c *Client) searchEpochEnd(ctx context.Context, end *listing, epoch int32, limit int64) (int64, error) {
	low, err := c.Start(ctx, end.Topic, end.Partition)
	if err != nil {
		return 0, err
	}
	found := limit
	for high, middle := limit, limit-1; low < high; middle = low + (high-low)/2 {
		batch, err := c.batchAt(ctx, end, middle)
		if err != nil {
			return 0, err
		}
		if batch.PartitionLeaderEpoch > epoch {
			found, high = min(found, batch.FirstOffset), min(middle, batch.FirstOffset) // compaction may have left a gap before the batch
		} else {
			low = max(middle, batch.FirstOffset+int64(batch.LastOffsetDelta)) + 1
		}
	}
	return found, nil
}

// fetchBatch asks the leader that has listed the end for one batch.
func (c *Client) fetchBatch(ctx context.Context, end *listing, offset int64) (*kmsg.FetchResponseTopicPartition, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	answer, err := c.fetchFrom(ctx, end.leader, topicPartition{end.Topic, end.Partition}, offset, 1, readUncommitted)
	if err != nil {
		return nil, err
	}
	return answer, kerr.ErrorForCode(answer.ErrorCode)
}

// batchAt returns the first batch that ends at or behind an offset.
func (c *Client) batchAt(ctx context.Context, end *listing, offset int64) (batch kmsg.RecordBatch, err error) {
	answer, err := c.fetchBatch(ctx, end, offset)
	if err == nil {
		err = batch.ReadFrom(answer.RecordBatches)
	}
	if err != nil {
		return batch, fmt.Errorf("read the batch of topic %s partition %d at offset %d: %w", end.Topic, end.Partition, offset, err)
	}
	return batch, nil
}

// EpochStart returns the first offset of the leader epoch in which the record of Since was written. Younger says that the epoch begins with this record,
// so that the whole epoch was written after the given time. A timestamp in the future does not count for that, because it is no time of writing.
//
// The record's batch has to confirm the time. The batch also gives the epoch, because Redpanda lists
// every offset with the current one.
func (c *Client) EpochStart(ctx context.Context, topic string, partition int32, at time.Time) (start int64, younger bool, err error) {
	record, err := c.offset(ctx, topic, partition, at.UnixMilli())
	if err != nil {
		return 0, false, err
	}
	ends, err := c.confirmedEnds(ctx, topic, map[int32]Position{partition: {}})
	if err != nil {
		return 0, false, err
	}
	end := ends[topicPartition{topic, partition}]
	epoch := end.leader.epoch
	if record.Offset < end.Offset {
		batch, err := c.batchAt(ctx, end, record.Offset)
		if err != nil {
			return 0, false, err
		}
		if batch.MaxTimestamp < at.UnixMilli() {
			return 0, false, fmt.Errorf("a search by time in topic %s partition %d has given offset %d, whose record is older", topic, partition, record.Offset)
		}
		epoch = batch.PartitionLeaderEpoch
	}
	start, err = c.searchEpochEnd(ctx, end, epoch-1, record.Offset)
	return start, start == record.Offset && record.Timestamp <= time.Now().UnixMilli(), err
}
