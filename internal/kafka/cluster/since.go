package cluster

import (
	"context"
	"fmt"
	"time"
)

// SinceAll is Since for the first partitions of a topic, in one request to each broker.
func (c *Client) SinceAll(ctx context.Context, topic string, partitions int32, at time.Time) ([]int64, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	listed, err := c.admin.ListOffsetsAfterMilli(ctx, int64(AtTime(at)), topic)
	if err != nil {
		return nil, fmt.Errorf("list the offsets of %s: %w", topic, err)
	}
	offsets := make([]int64, partitions)
	for p := range partitions {
		o, err := lookup(listed, topic, p)
		if err != nil {
			return nil, err
		}
		offsets[p] = o.Offset
	}
	return offsets, nil
}
