package cluster

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Empty tells whether a partition has no committed record and no marker of a transaction between two offsets, which both belong to
// the range. Compaction and aborted transactions leave such ranges, and a consumer says nothing about them.
func (c *Client) Empty(ctx context.Context, topic string, partition int32, from, last int64) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout+c.Allowance())
	defer cancel()
	fail := func(err error) (bool, error) {
		return false, fmt.Errorf("read %s partition %d from offset %d: %w", topic, partition, from, err)
	}
	for at := from; at <= last; {
		answer, _, err := c.fetch(ctx, topic, partition, at, 1)
		if err != nil {
			return fail(err)
		}
		read, next := kgo.ProcessFetchPartition(
			kgo.ProcessFetchPartitionOpts{Offset: at, IsolationLevel: kgo.ReadCommitted(), KeepControlRecords: true, Topic: topic, Partition: partition},
			answer, kgo.DefaultDecompressor(), nil)
		switch {
		case read.Err != nil:
			return fail(read.Err)
		case len(read.Records) > 0:
			return read.Records[0].Offset > last, nil
		case next > at:
			at = next
		case read.LastStableOffset <= last:
			return fail(fmt.Errorf("its leader has it up to offset %d only, and not to %d", read.LastStableOffset-1, last))
		default:
			// The log has nothing from here on. A broker that keeps old records elsewhere says so too while it waits for them. It
			// never keeps the last ones there.
			if at == last {
				return true, nil
			}
			at = last
		}
	}
	return true, nil
}
