package cluster

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Redpanda begins each transaction in a partition with a fence, which takes an offset that no fetch
// returns. This file tells such an offset from one whose record was compacted.

// HidesOffsets reports whether a log that was never compacted has offsets that no fetch returns.
func (c *Client) HidesOffsets(ctx context.Context) (bool, error) {
	support, err := c.TransactionSupport(ctx)
	return support.hidesFences, err
}

// isFence reports whether a transaction must have begun at an offset without a record, in a log that
// only transactions write. Before is the batch that ends there, or nil if the caller has not read it.
// The fence of a transaction that began inside another one is not recognized.
func (c *Client) isFence(ctx context.Context, topic string, partition int32, offset int64, before *kmsg.RecordBatch) (bool, error) {
	if hides, err := c.HidesOffsets(ctx); !hides || offset == 0 {
		return hides, err
	}
	if before != nil {
		return isMarkerAt(before, offset-1), nil
	}
	batches, err := c.batchesAt(ctx, topic, partition, offset-1)
	if errors.Is(err, kerr.OffsetOutOfRange) {
		return false, nil
	}
	var b kmsg.RecordBatch
	return b.ReadFrom(batches) == nil && isMarkerAt(&b, offset-1), err
}

// isMarkerAt is kafka.IsMarker for an undecoded batch that is expected at an offset.
func isMarkerAt(b *kmsg.RecordBatch, offset int64) bool {
	const control, keyBytes = 1 << 5, 4
	var r kmsg.Record
	return b.FirstOffset == offset && b.Attributes&control != 0 && r.ReadFrom(b.Records) == nil && len(r.Key) == keyBytes
}
