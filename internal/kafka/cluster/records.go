package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
)

// Part is a part of a partition's log.
type Part struct {
	Records []*kgo.Record // that are committed
	Next    int64         // the offset behind it; where it began if the log had no more
	First   int64         // offset at which the log begins
	TopicID [16]byte      // all zero where the cluster has none
}

// Read returns the committed records of a partition from an offset on that is in its log, of about as many bytes. It waits for none
// to come, and unlike a consumer it gets past offsets without a record.
func (c *Client) Read(ctx context.Context, topic string, partition int32, offset int64, bytes int32) (Part, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	return c.read(ctx, topic, partition, offset, bytes)
}

// read is Read for as long as it takes.
func (c *Client) read(ctx context.Context, topic string, partition int32, offset int64, bytes int32) (Part, error) {
	fail := func(err error) (Part, error) {
		return Part{}, fmt.Errorf("read %s partition %d from offset %d: %w", topic, partition, offset, err)
	}
	answer, id, err := c.fetch(ctx, topic, partition, offset, bytes)
	if err != nil {
		return fail(err)
	}
	read, next := kgo.ProcessFetchPartition(
		kgo.ProcessFetchPartitionOpts{Offset: offset, IsolationLevel: kgo.ReadCommitted(), Topic: topic, Partition: partition},
		answer, kafka.PartitionDecompressor(), nil)
	if read.Err != nil && !errors.Is(read.Err, kafka.ErrFetchFull) { // which may follow batches that were all aborted
		return fail(read.Err)
	}
	return Part{Records: read.Records, Next: next, First: read.LogStartOffset, TopicID: id}, nil
}

// fetch asks the leader of a partition for the batch at an offset, and for more up to as many bytes.
func (c *Client) fetch(ctx context.Context, topic string, partition int32, offset int64, bytes int32) (
	answer *kmsg.FetchResponseTopicPartition, topicID [16]byte, err error,
) {
	l, err := c.leaderOf(ctx, topic, partition)
	if err != nil {
		return nil, topicID, err
	}
	answer, err = c.fetchFrom(ctx, l, topicPartition{topic, partition}, offset, bytes, readCommitted)
	return answer, l.topicID, err
}

// leaderOf returns the leader of a partition, perhaps from the client's cache.
func (c *Client) leaderOf(ctx context.Context, topic string, partition int32) (leader, error) {
	known, err := c.admin.ListTopics(ctx, topic)
	if err != nil {
		return leader{}, err
	}
	found := known[topic]
	at, is := found.Partitions[partition]
	if err := cmp.Or(found.Err, at.Err); !is || err != nil {
		return leader{}, orMissing(err)
	}
	return leader{topicID: found.ID, broker: at.Leader, current: -1}, nil
}

// These are the isolation levels of Fetch and ListOffsets.
const (
	readUncommitted int8 = iota
	readCommitted
)

// fetchFrom is fetch from a leader that the caller has found.
func (c *Client) fetchFrom(ctx context.Context, l leader, tp topicPartition, offset int64, bytes int32, isolation int8) (*kmsg.FetchResponseTopicPartition, error) {
	asked := kmsg.NewFetchRequestTopicPartition()
	asked.Partition, asked.FetchOffset, asked.PartitionMaxBytes, asked.CurrentLeaderEpoch = tp.partition, offset, bytes, l.current
	of := kmsg.NewFetchRequestTopic()
	of.Topic, of.TopicID, of.Partitions = tp.topic, l.topicID, append(of.Partitions, asked)
	r := kmsg.NewPtrFetchRequest()
	r.IsolationLevel, r.Topics = isolation, append(r.Topics, of)
	var request kmsg.Request = r
	if l.topicID == [16]byte{} {
		request = fetchByName{r}
	}
	for {
		response, err := c.Requests.Broker(int(l.broker)).RetriableRequest(ctx, request)
		if err != nil {
			return nil, err
		}
		got := response.(*kmsg.FetchResponse)
		switch {
		case got.ErrorCode != 0:
			return nil, kerr.ErrorForCode(got.ErrorCode)
		case len(got.Topics) == 1 && len(got.Topics[0].Partitions) == 1:
			return &got.Topics[0].Partitions[0], nil
		case got.ThrottleMillis == 0:
			return nil, kerr.UnknownTopicOrPartition
		}
		// The client is above its quota. It sends the next request when it may.
	}
}

// fetchByName is a fetch where the brokers tell no topic ids. They may take them all the same, as new ones with an old
// inter.broker.protocol.version do.
type fetchByName struct{ *kmsg.FetchRequest }

// MaxVersion is kmsg.Request's: the last version with names.
func (fetchByName) MaxVersion() int16 { return 12 }
