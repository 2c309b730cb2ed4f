package cluster

import (
	"context"

	"github.com/statefun-kafka/statefun-kafka/module"
)

// KnownEnds returns the end offsets of all partitions of topics whose leaders answer at the first attempt, open transactions included. It is for callers that
// ask again and again, and must not wait for one partition in trouble. The error is that of one partition that is missing.
func (c *Client) KnownEnds(ctx context.Context, topics []string) (ends map[module.TopicPartition]int64, missing error) {
	once := *c.admin
	once.patience = -1
	all, missing := once.list(ctx, query{topics: topics, timestamp: logEnd})
	ends = make(map[module.TopicPartition]int64, len(all))
	for _, l := range all {
		switch {
		case l.Err == nil:
			ends[module.TopicPartition{Topic: l.Topic, Partition: l.Partition}] = l.Offset
		case missing == nil:
			missing = l.Err
		}
	}
	return ends, missing
}
