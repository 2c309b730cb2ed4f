package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/test/chaos/audit"
	"github.com/statefun-kafka/statefun-kafka/test/harness/history"
	"github.com/statefun-kafka/statefun-kafka/test/harness/load"
)

// cutLogs are the ingress topics of a run that lose records, because a broker becomes leader that does not have them. What is
// in their logs at the end must be processed once. What was cut off, though its producer got an acknowledgement, may have
// been processed before, once, and then all that it leads to must come too.
type cutLogs struct {
	topics  []string
	brokers []int32 // the two that have a copy

	cuts atomic.Int32

	mu      sync.Mutex
	cluster *cluster
	client  *kgo.Client
	held    []func(*kgo.Client) // produces what came while the load was held back
	holding bool
	sent    map[string]history.Input // records by id

	gone map[string]history.Input // inputs by id that a record leads to that was cut off, with that record
}

// cutBrokers is how many copies the topics have.
const cutBrokers = 2

// newCutLogs makes the topics. The cluster's default is three copies, of which two have to be in sync: no record that was
// acknowledged is lost then.
func newCutLogs(ctx context.Context, c *cluster, seed uint64, topics map[string]int32) (*cutLogs, error) {
	l := &cutLogs{cluster: c, sent: map[string]history.Input{}, gone: map[string]history.Input{}}
	for i := range cutBrokers {
		l.brokers = append(l.brokers, 1+int32((seed+uint64(i))%uint64(c.kind.brokers)))
	}
	least, assignment := "1", map[topicPartition][]int32{}
	for name, partitions := range topics {
		l.topics = append(l.topics, name)
		answer, err := c.admin.CreateTopic(ctx, partitions, cutBrokers, map[string]*string{"min.insync.replicas": &least}, name)
		if err = errors.Join(err, answer.Err); err != nil {
			return nil, fmt.Errorf("create topic %s: %w", name, err)
		}
		for p := range partitions {
			assignment[topicPartition{name, p}] = l.brokers
		}
	}
	if err := c.persist(ctx, func(ctx context.Context) error { return c.assign(ctx, assignment) }); err != nil {
		return nil, err
	}
	err := c.awaitPartitions(ctx, "the topics to cut are on their brokers", func(tp topicPartition, p kadm.PartitionDetail) bool {
		return !l.has(tp.topic) || len(p.Replicas) == cutBrokers && len(p.ISR) == cutBrokers &&
			slices.Contains(p.Replicas, l.brokers[0]) && slices.Contains(p.Replicas, l.brokers[1])
	})
	if err != nil {
		return nil, err
	}
	l.client, err = c.newProducer()
	return l, err
}

func (l *cutLogs) has(topic string) bool { return l != nil && slices.Contains(l.topics, topic) }

func (l *cutLogs) close() {
	if l != nil && l.client != nil {
		l.client.Close()
	}
}

// produce sends a record, or keeps it for later.
func (l *cutLogs) produce(ctx context.Context, root load.Root, record *kgo.Record, done func(*kgo.Record, error)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sent[root.Command.ID] = history.Input{ID: root.Command.ID, Address: root.Ingress.Targets[0] + "/" + root.Key}
	send := func(client *kgo.Client) { client.Produce(ctx, record, done) }
	if l.holding {
		l.held = append(l.held, send)
		return
	}
	send(l.client)
}

// hold keeps the load back, and waits until all that was sent is acknowledged. No producer can tell whether a record that is
// on its way is in the log that is left.
func (l *cutLogs) hold(ctx context.Context) error {
	l.mu.Lock()
	l.holding = true
	l.mu.Unlock()
	return l.flush(ctx)
}

// release sends what was kept back, by another producer: the brokers have forgotten what the last one has sent.
func (l *cutLogs) release() error {
	client, err := l.cluster.newProducer()
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.client.Close()
	l.client = client
	for _, send := range l.held {
		send(client)
	}
	l.held, l.holding = nil, false
	return nil
}

func (l *cutLogs) flush(ctx context.Context) error {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	client := l.client
	l.mu.Unlock()
	if err := client.Flush(ctx); err != nil {
		return fmt.Errorf("flush the load of %v: %w", l.topics, err)
	}
	return nil
}

// compare reads what is left in the logs, and notes which inputs may be missing. It returns how many records are gone.
func (l *cutLogs) compare(ctx context.Context, inputs []history.Input) (gone int, err error) {
	if l == nil {
		return 0, nil
	}
	left := map[string]int{}
	for _, topic := range l.topics {
		err := audit.Application{Brokers: l.cluster.addrs()}.Read(ctx, topic, func(r *kgo.Record) {
			var c load.Command
			err = errors.Join(err, json.Unmarshal(r.Value, &c))
			left[c.ID]++
		})
		if err != nil {
			return 0, fmt.Errorf("read what is left of %s: %w", topic, err)
		}
	}
	for id, n := range left {
		if n > 1 {
			err = errors.Join(err, fmt.Errorf("the load has written %s %d times", id, n))
		}
	}
	for id, record := range l.sent {
		if left[id] == 0 {
			l.gone[id] = record
			gone++
		}
	}
	l.follow(inputs)
	return gone, err
}

// follow marks what the records lead to that are gone. An input comes behind its parent.
func (l *cutLogs) follow(inputs []history.Input) {
	for _, in := range inputs {
		if record, is := l.gone[in.Parent]; is {
			l.gone[in.ID] = record
		}
	}
}

// due are the inputs that must come, given those that have.
func (l *cutLogs) due(inputs []history.Input, came func(id, address string) bool) []history.Input {
	if l == nil || len(l.gone) == 0 {
		return inputs
	}
	var due []history.Input
	for _, in := range inputs {
		if record, gone := l.gone[in.ID]; !gone || came(record.ID, record.Address) {
			due = append(due, in)
		}
	}
	return due
}
