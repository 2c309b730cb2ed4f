package cluster

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file lets a question that is asked again and again cost one round trip while brokers are slow.
//
// The leaders are kept until an answer refuses them, and for a time that grows with the latency of
// the brokers. So metadata stays a small share of the requests, and it stays fresh where it is cheap.

const (
	// keptAllowances is how long leaders are kept, as a multiple of Client.Allowance.
	keptAllowances = 2
	// leastKept is the time below which nothing is kept, because the client's own cache does as well.
	leastKept = time.Second
)

// keptLeaders has the metadata with which each topic was last listed without any error.
type keptLeaders struct {
	mu     sync.Mutex
	topics map[string]keptTopic
}

type keptTopic struct {
	kmsg.MetadataResponseTopic
	from *kmsg.MetadataResponse
	at   time.Time
}

// keep leaves out a topic with a replica that is away. That replica would not be asked, although it
// may come back and succeed the leader.
func (k *keptLeaders) keep(metadata *kmsg.MetadataResponse) {
	lacksReplica := func(p kmsg.MetadataResponseTopicPartition) bool {
		return slices.ContainsFunc(p.Replicas, func(broker int32) bool { return !lists(metadata, broker) })
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, t := range metadata.Topics {
		if !slices.ContainsFunc(t.Partitions, lacksReplica) {
			k.topics[orEmpty(t.Topic)] = keptTopic{t, metadata, time.Now()}
		}
	}
}

func (k *keptLeaders) forget(topics []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, topic := range topics {
		delete(k.topics, topic)
	}
}

// listings finds the brokers to ask, and how many partitions each topic had. It returns nil unless
// the leaders of all topics are younger than maxAge.
func (k *keptLeaders) listings(q query, maxAge time.Duration) (all listings, counts map[string]int32) {
	k.mu.Lock()
	defer k.mu.Unlock()
	maps.DeleteFunc(k.topics, func(_ string, t keptTopic) bool { return time.Since(t.at) >= maxAge })
	all, counts = listings{}, map[string]int32{}
	for _, topic := range q.topics {
		t, known := k.topics[topic]
		if !known {
			return nil, nil
		}
		q.addListings(all, t.from, &t.MetadataResponseTopic)
		counts[topic] = int32(len(t.Partitions))
	}
	return all, counts
}

// listAtKeptLeaders returns nil if the question has to be asked with new metadata.
//
// Timers and tables must also wait for a partition that was added a moment ago. So each request names
// the partition behind the last one too, and each broker that answers must say that it is unknown.
func (a *Admin) listAtKeptLeaders(ctx context.Context, q query) listings {
	all, counts := a.kept.listings(q, q.keepLeaders)
	if len(all) == 0 || len(all) < len(q.only) {
		return nil
	}
	requests, grown := all.requests(q), false
	for _, request := range requests {
		topics := request.(*kmsg.ListOffsetsRequest).Topics
		for i := range topics {
			next := kmsg.NewListOffsetsRequestTopicPartition()
			next.Partition, next.Timestamp = counts[topics[i].Topic], logEnd
			topics[i].Partitions = append(topics[i].Partitions, next)
		}
	}
	askEach(ctx, a.requests, requests, func(broker int32, response kmsg.Response, err error) time.Duration {
		grown = grown || err == nil && !confirmsCounts(response.(*kmsg.ListOffsetsResponse), counts)
		return all.take(broker, response, err, allowance(a.requests))
	})
	if grown || !all.succeeded() {
		a.kept.forget(q.topics)
		return nil
	}
	return all
}

func confirmsCounts(response *kmsg.ListOffsetsResponse, counts map[string]int32) bool {
	for _, t := range response.Topics {
		if !slices.ContainsFunc(t.Partitions, func(p kmsg.ListOffsetsResponseTopicPartition) bool {
			return p.Partition == counts[t.Topic] && p.ErrorCode == kerr.UnknownTopicOrPartition.Code
		}) {
			return false
		}
	}
	return true
}

// succeeded reports whether each partition has an offset that can be believed.
func (all listings) succeeded() bool {
	for _, l := range all {
		if l.Err != nil || l.failure != nil || l.pending || l.lacksWitness() {
			return false
		}
	}
	return true
}
