package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
)

// AwaitStable returns when the transactions have ended that are open on a partition now. Until then, a
// reader does not see the committed records behind them.
func (c *Client) AwaitStable(ctx context.Context, topic string, partition int32) error {
	end, err := c.End(ctx, topic, partition)
	if err != nil {
		return err
	}
	for round := 1; ; round++ {
		listed, err := c.admin.ListCommittedOffsets(ctx, topic)
		if err != nil {
			return fmt.Errorf("list the last stable offsets of %s: %w", topic, err)
		}
		if stable, err := lookup(listed, topic, partition); err != nil || stable.Offset >= end {
			return err
		}
		if !backoff.Sleep(ctx, backoff.After(round, 10*time.Millisecond, time.Second)) {
			return fmt.Errorf("a transaction is still open on %s: %w", topic, ctx.Err())
		}
	}
}
