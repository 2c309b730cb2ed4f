package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// This file finds the transactions that are open on partitions. It asks for the last stable offset first, which proves that all transactions below it
// have ended and that their markers are replicated. A stale broker can only give an offset that is too low. DescribeProducers, whose answers
// can be large and which needs the right Read, is sent only for the partitions that remain.

// Log is a partition that is searched for open transactions.
type Log struct {
	module.TopicPartition
	Leader, LeaderEpoch int32 // Leader is -1 if there is none
	Below               int64 // only transactions that begin below this offset are searched for
}

// Open is the result of a search for open transactions.
type Open struct {
	Transactions []Hanging        // open on their partitions; the coordinators were not asked
	Denied       []string         // the topics about which the brokers refuse to tell
	Unanswered   []PartitionError // anything may be open on these partitions
}

// Add takes in the result of a search on other partitions.
func (o *Open) Add(more Open) {
	o.Transactions, o.Denied = append(o.Transactions, more.Transactions...), append(o.Denied, more.Denied...)
	o.Unanswered = append(o.Unanswered, more.Unanswered...)
}

// Err returns the error of the first partition that gave no answer, or nil.
func (o Open) Err() error {
	if len(o.Unanswered) == 0 {
		return nil
	}
	return o.Unanswered[0]
}

// Of returns the open transactions of one producer.
func (o Open) Of(producer int64) []Hanging {
	return slices.DeleteFunc(slices.Clone(o.Transactions), func(h Hanging) bool { return h.Producer != producer })
}

// PartitionError is an error that concerns one partition.
type PartitionError struct {
	module.TopicPartition
	Err error
}

// Error names the partition.
func (e PartitionError) Error() string {
	return fmt.Sprintf("topic %s partition %d: %v", e.Topic, e.Partition, e.Err)
}

// Unwrap returns the underlying error.
func (e PartitionError) Unwrap() error { return e.Err }

// Logs lists the partitions of topics with their leaders. Without topics, it lists all that the user may describe. A topic that does not exist has none.
func (c *Client) Logs(ctx context.Context, topics ...string) (logs []Log, err error) {
	answer, err := c.allowedMetadata(ctx, topics...)
	if err != nil {
		return nil, fmt.Errorf("read the leaders of partitions: %w", err)
	}
	for _, t := range answer.Topics {
		err := kerr.ErrorForCode(t.ErrorCode)
		if t.Topic == nil || errors.Is(err, kerr.UnknownTopicOrPartition) || isDenied(err) {
			continue
		}
		if err != nil {
			logs = append(logs, Log{TopicPartition: module.TopicPartition{Topic: *t.Topic}, Leader: -1})
		}
		for _, p := range t.Partitions {
			logs = append(logs, Log{TopicPartition: module.TopicPartition{Topic: *t.Topic, Partition: p.Partition}, Leader: p.Leader, LeaderEpoch: p.LeaderEpoch})
		}
	}
	return logs, nil
}

// isDenied reports whether the brokers refuse a question, for lack of a right or because their service does not offer it.
func isDenied(err error) bool {
	return slices.ContainsFunc([]error{
		kerr.TopicAuthorizationFailed, kerr.ClusterAuthorizationFailed, kerr.UnsupportedVersion, kerr.PolicyViolation, kerr.InvalidRequest, kerr.InvalidTopicException,
	}, func(denial error) bool { return errors.Is(err, denial) })
}

// OpenBelow finds the transactions that are open below the given offsets. If none is, that takes one request for each leader.
func (c *Client) OpenBelow(ctx context.Context, logs []Log) Open {
	return c.search(logs, func(s *search) { s.run(ctx) })
}

// OpenNow is OpenBelow with each offset raised to the end of its log.
func (c *Client) OpenNow(ctx context.Context, logs []Log) Open {
	return c.search(logs, func(s *search) {
		s.listOffsets(ctx, readUncommitted, func(l *Log, end int64) { l.Below = max(l.Below, end) })
		s.run(ctx)
	})
}

// StableOffsets returns the last stable offsets of the partitions whose leaders answer, with one
// request for each leader. An offset can be too low, but never too high.
func (c *Client) StableOffsets(ctx context.Context, logs []Log) map[module.TopicPartition]int64 {
	var mu sync.Mutex
	offsets := map[module.TopicPartition]int64{}
	c.search(logs, func(s *search) {
		s.listOffsets(ctx, readCommitted, func(l *Log, stable int64) {
			mu.Lock()
			defer mu.Unlock()
			offsets[l.TopicPartition] = stable
		})
	})
	return offsets
}

// search asks all leaders at once, so that a silent one does not use up the time of the others.
func (c *Client) search(logs []Log, ask func(*search)) (all Open) {
	leaders := map[int32]*search{}
	for _, l := range logs {
		if l.Leader < 0 {
			all.Unanswered = append(all.Unanswered, PartitionError{l.TopicPartition, kerr.LeaderNotAvailable})
			continue
		}
		if leaders[l.Leader] == nil {
			leaders[l.Leader] = &search{leader: l.Leader, broker: c.Requests.Broker(int(l.Leader)), left: map[module.TopicPartition]*Log{}, deniedRead: &c.deniedRead}
		}
		leaders[l.Leader].left[l.TopicPartition] = &l
	}
	var group errgroup.Group
	for _, s := range leaders {
		if len(leaders) == 1 {
			ask(s)
		} else {
			group.Go(func() error { ask(s); return nil })
		}
	}
	_ = group.Wait() // the errors are in the searches
	for _, s := range leaders {
		all.Add(s.Open)
	}
	return all
}

// search is the part of a search that goes to one leader.
type search struct {
	Open
	leader int32
	broker *kgo.Broker
	left   map[module.TopicPartition]*Log // the partitions that have no result yet

	deniedRead *denials
}

// ErrNotStable is the error of a partition that shows no open transaction, while its last stable
// offset stays too low: a marker is being replicated, or the broker is stale and lacks the records.
var ErrNotStable = errors.New("its last stable offset does not advance")

// stablePatience is how long one leader is asked before ErrNotStable lets the caller look for a newer one.
const stablePatience = time.Second

// run asks until each partition has a result.
func (s *search) run(ctx context.Context) {
	for round, began := 1, time.Now(); len(s.left) > 0; round++ {
		s.listOffsets(ctx, readCommitted, func(l *Log, stable int64) {
			if stable >= l.Below {
				delete(s.left, l.TopicPartition)
			}
		})
		s.describeProducers(ctx)
		if len(s.left) == 0 || round == 1 {
			continue
		}
		if time.Since(began) > stablePatience || !backoff.Sleep(ctx, backoff.After(round-1, time.Millisecond, 100*time.Millisecond)) {
			s.failAll(ErrNotStable)
		}
	}
}

func (s *search) byTopic() map[string][]*Log {
	topics := map[string][]*Log{}
	for _, l := range s.left {
		topics[l.Topic] = append(topics[l.Topic], l)
	}
	return topics
}

// answered returns the partition of an answer, or nil if the answer is an error.
func (s *search) answered(topic string, partition int32, code int16) *Log {
	at := module.TopicPartition{Topic: topic, Partition: partition}
	if err := kerr.ErrorForCode(code); err != nil {
		s.fail(at, err)
	}
	return s.left[at]
}

func (s *search) fail(at module.TopicPartition, err error) {
	delete(s.left, at)
	if isDenied(err) {
		s.Denied = append(s.Denied, at.Topic)
	} else {
		s.Unanswered = append(s.Unanswered, PartitionError{at, fmt.Errorf("broker %d: %w", s.leader, err)})
	}
}

func (s *search) failAll(err error) {
	for at := range s.left {
		s.fail(at, err)
	}
}

func (s *search) listOffsets(ctx context.Context, isolation int8, take func(l *Log, latest int64)) {
	r := kmsg.NewPtrListOffsetsRequest()
	r.IsolationLevel = isolation
	for topic, logs := range s.byTopic() {
		t := kmsg.ListOffsetsRequestTopic{Topic: topic}
		for _, l := range logs {
			t.Partitions = append(t.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: l.Partition, CurrentLeaderEpoch: l.LeaderEpoch, Timestamp: -1})
		}
		r.Topics = append(r.Topics, t)
	}
	answer, err := r.RequestWith(ctx, s.broker)
	if err != nil {
		s.failAll(err)
		return
	}
	for _, t := range answer.Topics {
		for _, p := range t.Partitions {
			if l := s.answered(t.Topic, p.Partition, p.ErrorCode); l != nil {
				take(l, p.Offset)
			}
		}
	}
}

func (s *search) describeProducers(ctx context.Context) {
	for at := range s.left {
		if s.deniedRead.has(at.Topic) {
			s.fail(at, kerr.TopicAuthorizationFailed)
		}
	}
	if len(s.left) == 0 {
		return
	}
	r := kmsg.NewPtrDescribeProducersRequest()
	for topic, logs := range s.byTopic() {
		t := kmsg.DescribeProducersRequestTopic{Topic: topic}
		for _, l := range logs {
			t.Partitions = append(t.Partitions, l.Partition)
		}
		r.Topics = append(r.Topics, t)
	}
	answer, err := r.RequestWith(ctx, s.broker)
	if err != nil {
		s.failAll(err)
		return
	}
	for _, t := range answer.Topics {
		for _, p := range t.Partitions {
			s.deniedRead.note(t.Topic, p.ErrorCode)
			if l := s.answered(t.Topic, p.Partition, p.ErrorCode); l != nil {
				s.takeOpen(l, p.ActiveProducers)
			}
		}
	}
}

func (s *search) takeOpen(l *Log, producers []kmsg.DescribeProducersResponseTopicPartitionActiveProducer) {
	for _, p := range producers {
		if from := p.CurrentTxnStartOffset; from >= 0 && from < l.Below {
			s.Transactions = append(s.Transactions, Hanging{l.Topic, l.Partition, from, p.ProducerID, int16(p.ProducerEpoch), max(p.CoordinatorEpoch, 0)})
			delete(s.left, l.TopicPartition)
		}
	}
}

// OffsetsPending reports whether a transaction has offsets of a group that are not decided yet. Without topics, it asks about all offsets. It takes no
// right on the topic of offsets, and does not tell whose the transaction is.
func (c *Client) OffsetsPending(ctx context.Context, group string, topics []kmsg.OffsetFetchRequestGroupTopic) (bool, error) {
	asked, r := kmsg.NewOffsetFetchRequestGroup(), kmsg.NewPtrOffsetFetchRequest()
	asked.Group, asked.Topics = group, topics
	r.RequireStable, r.Groups = true, []kmsg.OffsetFetchRequestGroup{asked}
	answer, err := c.admin.offsetFetch(ctx, r)
	if err != nil {
		return false, fmt.Errorf("fetch the offsets of group %s: %w", group, err)
	}
	pending := func(t kmsg.OffsetFetchResponseGroupTopic) bool {
		return slices.ContainsFunc(t.Partitions, func(p kmsg.OffsetFetchResponseGroupTopicPartition) bool {
			return p.ErrorCode == kerr.UnstableOffsetCommit.Code
		})
	}
	for _, g := range answer.Groups {
		if g.ErrorCode == kerr.UnstableOffsetCommit.Code || slices.ContainsFunc(g.Topics, pending) {
			return true, nil
		}
		if err := kerr.ErrorForCode(g.ErrorCode); kerr.IsRetriable(err) {
			return false, fmt.Errorf("fetch the offsets of group %s: %w", group, err)
		}
	}
	return false, nil
}
