package cluster

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
)

// Admin is a kadm.Client that takes no offsets from a stale leader.
//
// It sends ListOffsets, with the leader epoch, to all replicas of a partition at once. A follower in that epoch answers that it is not the leader. The
// successor of a stale leader is one of the replicas too, and answers FENCED_LEADER_EPOCH. Then Admin asks again, with the metadata of another broker.
type Admin struct {
	*kadm.Client
	requests *kgo.Client
	patience time.Duration // how long it looks for the right leaders before it returns the reason
	kept     *keptLeaders
}

// NewAdmin asks over a client that the caller closes.
func NewAdmin(client *kgo.Client) *Admin {
	return &Admin{Client: kadm.NewClient(client), requests: client, patience: commandPatience, kept: &keptLeaders{topics: map[string]keptTopic{}}}
}

// ListOffsets takes these in place of a timestamp.
const (
	logEnd   = -1
	logStart = -2
)

const (
	// commandPatience outlasts the election after the death of a broker.
	commandPatience = 30 * time.Second
	// clientPatience is short, because the callers of Client ask again, and say why they wait.
	clientPatience = 2 * time.Second
	// The pause between two attempts grows from firstListPause to longestListPause.
	firstListPause   = 10 * time.Millisecond
	longestListPause = 250 * time.Millisecond
)

// ListStartOffsets returns the first offset of each partition of the topics.
func (a *Admin) ListStartOffsets(ctx context.Context, topics ...string) (kadm.ListedOffsets, error) {
	return a.offsets(ctx, query{topics: topics, timestamp: logStart})
}

// ListEndOffsets returns the high watermark of each partition of the topics.
func (a *Admin) ListEndOffsets(ctx context.Context, topics ...string) (kadm.ListedOffsets, error) {
	return a.offsets(ctx, query{topics: topics, timestamp: logEnd})
}

// ListCommittedOffsets returns the last stable offset of each partition of the topics.
func (a *Admin) ListCommittedOffsets(ctx context.Context, topics ...string) (kadm.ListedOffsets, error) {
	return a.offsets(ctx, query{topics: topics, timestamp: logEnd, isolation: readCommitted})
}

// ListOffsetsAfterMilli returns the first record of each partition that is not older than a time, or the partition's end.
func (a *Admin) ListOffsetsAfterMilli(ctx context.Context, millisecond int64, topics ...string) (kadm.ListedOffsets, error) {
	return a.offsets(ctx, query{topics: topics, timestamp: millisecond})
}

// query says which offsets are listed.
type query struct {
	topics     []string
	partitions []int32 // nil: all
	timestamp  int64
	isolation  int8
	positions  map[int32]Position // a leader that is older than the position of its partition is not asked

	only        map[topicPartition]bool // partitions that differ between the topics; nil: all
	keepLeaders time.Duration           // see leaders.go; 0 for an offset that decides about stored data
}

// offsets answers a query in kadm's way: a topic that is missing has its error as partition -1.
func (a *Admin) offsets(ctx context.Context, q query) (kadm.ListedOffsets, error) {
	var ends kadm.ListedOffsets
	if q.timestamp >= 0 { // BEFORE the search by time, or a record that is written in between would lie below the result
		var err error
		if ends, err = a.offsets(ctx, query{topics: q.topics, partitions: q.partitions, timestamp: logEnd}); err != nil {
			return nil, err
		}
	}
	all, err := a.list(ctx, q)
	listed := kadm.ListedOffsets{}
	for _, l := range all {
		if end, is := ends.Lookup(l.Topic, l.Partition); is && l.Err == nil && l.Offset < 0 {
			l.ListedOffset = end
		}
		if listed[l.Topic] == nil {
			listed[l.Topic] = map[int32]kadm.ListedOffset{}
		}
		listed[l.Topic][l.Partition] = l.ListedOffset
	}
	return listed, err
}

// list asks until the leaders are confirmed, or its patience ends. It fails unless each partition has an answer of its leader, which may be an error.
func (a *Admin) list(ctx context.Context, q query) (listings, error) {
	keeps := q.keepLeaders >= leastKept
	if keeps {
		if all := a.listAtKeptLeaders(ctx, q); all != nil {
			return all, nil
		}
	}
	metadata, err := a.metadata(ctx, q.topics)
	for began, pause := time.Now(), firstListPause; err == nil; pause = min(2*pause, longestListPause) {
		all := q.listings(metadata)
		askEach(ctx, a.requests, all.requests(q), func(broker int32, response kmsg.Response, err error) time.Duration {
			return all.take(broker, response, err, allowance(a.requests))
		})
		again, fault := all.outcome()
		if keeps && all.succeeded() {
			a.kept.keep(metadata)
		}
		if !again || time.Since(began) > a.patience || !backoff.Sleep(ctx, pause) {
			return all, fault
		}
		metadata, err = metadataOf(q.topics...).RequestWith(ctx, a.requests) // the client picks a random broker
	}
	return nil, err
}
