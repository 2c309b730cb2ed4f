package cluster

import (
	"cmp"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file asks the leader of a partition what it has removed from the log, and under which settings.

// surveyBytes is about how much of a log is read at once.
const surveyBytes = 1 << 20

// Intact reports whether the leader shows a record at each offset from one up to another, which is left
// out. Aborted records, markers and recognized fences count.
func (c *Client) Intact(ctx context.Context, topic string, partition int32, from, to int64) (bool, error) {
	const lengthEnd = 12 // a batch's length counts the bytes behind its offset and the length itself
	var last *kmsg.RecordBatch
	for from < to {
		batches, err := c.batchesAt(ctx, topic, partition, from)
		if err != nil {
			return false, fmt.Errorf("read %s partition %d from offset %d: %w", topic, partition, from, err)
		}
		before := from
		var b kmsg.RecordBatch
		for ; from < to && b.ReadFrom(batches) == nil; batches = batches[lengthEnd+b.Length:] { // the last batch may be cut short
			joins := b.FirstOffset <= from
			if b.FirstOffset == from+1 {
				joins, err = c.isFence(ctx, topic, partition, from, last)
			}
			if err != nil || !joins || b.NumRecords <= b.LastOffsetDelta {
				return false, err
			}
			from, last = max(from, b.FirstOffset+int64(b.NumRecords)), new(b)
		}
		if from == before {
			return false, nil
		}
	}
	return true, nil
}

// batchesAt returns the undecoded batches from an offset on that the log is known to have reached.
func (c *Client) batchesAt(ctx context.Context, topic string, partition int32, offset int64) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	answer, _, err := c.fetch(ctx, topic, partition, offset, surveyBytes)
	if err != nil {
		return nil, err
	}
	if answer.ErrorCode == 0 && answer.LastStableOffset <= offset { // a stale or a new leader
		return nil, kerr.OffsetNotAvailable
	}
	return answer.RecordBatches, kerr.ErrorForCode(answer.ErrorCode)
}

// Count returns the number of committed records that the leader shows below an offset.
func (c *Client) Count(ctx context.Context, topic string, partition int32, to int64) (records int64, err error) {
	at, err := c.Start(ctx, topic, partition)
	for err == nil && at < to {
		var part Part
		part, err = c.Read(ctx, topic, partition, at, surveyBytes)
		if part.Next <= at {
			break
		}
		for _, r := range part.Records {
			if r.Offset < to {
				records++
			}
		}
		at = part.Next
	}
	return records, err
}

// LeaderSettings returns settings of topics, as the leader of a partition of the first topic has them.
// The caller depends on that broker anyway, whereas any other broker may be silent. Of the other
// topics, those that cannot be described are left out.
func (c *Client) LeaderSettings(ctx context.Context, topics []string, partition int32, settings []string) (map[string]map[string]string, error) {
	fail := func(err error) (map[string]map[string]string, error) {
		return nil, fmt.Errorf("read the settings of topic %s: %w", topics[0], err)
	}
	known, err := c.admin.ListTopics(ctx, topics[0])
	at, is := known[topics[0]].Partitions[partition]
	if err := cmp.Or(err, known[topics[0]].Err, at.Err); !is || err != nil {
		return fail(orMissing(err))
	}
	request := kmsg.NewPtrDescribeConfigsRequest()
	for _, topic := range topics {
		request.Resources = append(request.Resources, kmsg.DescribeConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: settings,
		})
	}
	response, err := c.Requests.Broker(int(at.Leader)).RetriableRequest(ctx, request)
	if err != nil {
		return fail(err)
	}
	all := map[string]map[string]string{}
	for _, r := range response.(*kmsg.DescribeConfigsResponse).Resources {
		if r.ErrorCode != 0 && r.ResourceName == topics[0] {
			return fail(kerr.ErrorForCode(r.ErrorCode))
		}
		all[r.ResourceName] = map[string]string{}
		for _, s := range r.Configs {
			if s.Value != nil {
				all[r.ResourceName][s.Name] = *s.Value
			}
		}
	}
	return all, nil
}
