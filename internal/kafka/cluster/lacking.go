package cluster

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// hidesWriters reports whether the brokers lack the requests that tell who has a transaction open on a topic: Kafka before 3.0
// and Azure Event Hubs do. A transaction that a dead worker has left open then ends by its time-out, and not earlier.
func hidesWriters(ctx context.Context, cl *kgo.Client) (bool, error) {
	brokers, err := kadm.NewClient(cl).ApiVersions(ctx)
	if err != nil {
		return false, fmt.Errorf("ask the brokers which requests they know: %w", err)
	}
	for _, b := range brokers {
		if b.Err != nil {
			continue
		}
		for _, key := range []kmsg.Key{kmsg.DescribeProducers, kmsg.ListTransactions} {
			if _, _, knows := b.KeyVersions(key.Int16()); !knows {
				return true, nil
			}
		}
	}
	return false, nil
}
