package cluster

import (
	"cmp"
	"context"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/module"
)

// KnownEnds returns the end offsets of all partitions of topics whose leaders answer at the first attempt, open transactions included. It is for callers that
// ask again and again, and must not wait for one partition in trouble. The error is that of one partition that is missing.
func (c *Client) KnownEnds(ctx context.Context, topics []string) (ends map[module.TopicPartition]int64, missing error) {
	once := *c.admin
	once.patience = -1
	all, missing := once.list(ctx, query{topics: topics, timestamp: logEnd, keepLeaders: keptAllowances * c.Allowance()})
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

// EndsOf returns the end offsets of partitions of any number of topics, with one request to each
// broker. Each partition is in one of the two results.
func (c *Client) EndsOf(ctx context.Context, partitions []module.TopicPartition) (ends map[module.TopicPartition]int64, missing map[module.TopicPartition]error) {
	return c.endsOf(ctx, partitions, readUncommitted)
}

// StableEndsOf is EndsOf for the last stable offsets, at which read_committed consumers stop.
func (c *Client) StableEndsOf(ctx context.Context, partitions []module.TopicPartition) (map[module.TopicPartition]int64, map[module.TopicPartition]error) {
	return c.endsOf(ctx, partitions, readCommitted)
}

func (c *Client) endsOf(ctx context.Context, partitions []module.TopicPartition, isolation int8) (map[module.TopicPartition]int64, map[module.TopicPartition]error) {
	if len(partitions) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, Timeout+c.Allowance())
	defer cancel()
	q := query{timestamp: logEnd, isolation: isolation, only: map[topicPartition]bool{}, keepLeaders: keptAllowances * c.Allowance()}
	for _, p := range partitions {
		q.topics, q.only[topicPartition{p.Topic, p.Partition}] = append(q.topics, p.Topic), true
	}
	slices.Sort(q.topics)
	q.topics = slices.Compact(q.topics)
	all, err := c.admin.list(ctx, q)
	ends, missing := map[module.TopicPartition]int64{}, map[module.TopicPartition]error{}
	for _, p := range partitions {
		switch l := cmp.Or(all[topicPartition{p.Topic, p.Partition}], all[topicPartition{p.Topic, -1}]); {
		case l == nil:
			missing[p] = orMissing(err)
		case l.Err != nil:
			missing[p] = l.Err
		default:
			ends[p] = l.Offset
		}
	}
	return ends, missing
}
