package horizon

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/horizon/positions"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/sources"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// UnknownEnd stands for the end of a partition that could not be listed.
const UnknownEnd = math.MaxInt64

// Question says what a look asks for.
type Question struct {
	Topics     []string // by the names of their sources
	Mailbox    string
	Partitions int32 // of the application
	OfGroup    bool  // also how far the owners have read
	Processed  bool  // records count as read when they are processed

	probes []goal // that count as done if no record lies between them and their positions
}

// Answer is what a look has found.
type Answer struct {
	Read map[module.TopicPartition]positions.Position // as it was committed BEFORE the ends were listed
	Ends map[module.TopicPartition]int64              // of all partitions of the topics and of the mailbox
	Err  error                                        // why an end is unknown
	// Outage says that the application's cluster does not work, so that no single partition is to blame.
	Outage bool
	// Grown says that a topic has partitions that the worker does not know yet.
	Grown bool
}

// Unknown replaces the ends of a topic with the reason why they do not count.
func (a *Answer) Unknown(topic string, why error) {
	maps.DeleteFunc(a.Ends, func(tp module.TopicPartition, _ int64) bool { return tp.Topic == topic })
	a.Ends[module.TopicPartition{Topic: topic}], a.Err = UnknownEnd, why
}

// Clusters are what a look asks.
type Clusters struct {
	Group   *cluster.Group
	Sources *sources.Sources
	Away    []*sources.Separate // not asked, because each look would wait for the time-out
	Timeout time.Duration       // of a transaction, so that timers go on wherever commits do
}

// shortestStep leaves time for a log-in and a second opinion, however short transactions are.
const shortestStep = 5 * time.Second

// stepTime bounds one step of a look. A leader that hangs must not make each look outlast longestLook,
// or timersWait would never end the wait for it.
func (c Clusters) stepTime(at *cluster.Client) time.Duration {
	return min(max(c.Timeout, shortestStep), longestLook/2) + at.Allowance()
}

var (
	errAway      = errors.New("its cluster cannot be reached")
	errNotListed = errors.New("the brokers do not list the partition")
)

// Ask makes one look. Any goroutine may call it.
func (c Clusters) Ask(ctx context.Context, q Question) *Answer {
	a := &Answer{Ends: map[module.TopicPartition]int64{}}
	expect := func(name string, partitions int32) {
		for p := range partitions {
			a.Ends[module.TopicPartition{Topic: name, Partition: p}] = UnknownEnd
		}
	}
	expect(q.Mailbox, q.Partitions)
	own := c.Group.Cluster
	names := map[*cluster.Client]map[string][]string{own: {q.Mailbox: {q.Mailbox}}} // the sources of each topic of each cluster
	for _, name := range q.Topics {
		count := c.Sources.Count(name)
		expect(name, max(count, 1))
		if count == 0 || slices.Contains(c.Away, c.Sources.SeparateOf(name)) {
			a.Err = errAway
			continue
		}
		at, topic := c.clusterOf(name)
		if names[at] == nil {
			names[at] = map[string][]string{}
		}
		names[at][topic] = append(names[at][topic], name)
	}
	if q.OfGroup {
		c.fetch(ctx, q, a)
		c.probe(ctx, q.probes, a)
	}
	expected := len(a.Ends)
	for at, topics := range names {
		if !c.list(ctx, at, topics, a) && at == own {
			a.Outage = true
		}
	}
	maps.DeleteFunc(a.Ends, func(tp module.TopicPartition, _ int64) bool {
		return tp.Topic == q.Mailbox && tp.Partition >= q.Partitions
	}) // added by mistake
	a.Grown = len(a.Ends) > expected
	return a
}

// clusterOf returns the client for a source, and the name that its topic has there.
func (c Clusters) clusterOf(name string) (*cluster.Client, string) {
	if c.Sources.SeparateOf(name) == nil {
		return c.Group.Cluster, name
	}
	return c.Sources.ClusterOf(name)
}

// fetch reads how far the owners have come. A stale coordinator has older offsets, which only delays the proof.
func (c Clusters) fetch(ctx context.Context, q Question, a *Answer) {
	ctx, cancel := context.WithTimeout(ctx, c.stepTime(c.Group.Cluster))
	defer cancel()
	all := slices.Collect(maps.Keys(a.Ends))
	offsets, err := c.Group.Offsets(ctx, slices.DeleteFunc(slices.Clone(all), func(tp module.TopicPartition) bool { return module.HasIngressID(tp.Topic) }))
	if err != nil {
		a.Err, a.Outage = err, !kafka.Denied(err)
	}
	a.Read = positionsOf(q, all, offsets)
}

// probe passes over the end of a partition whose last records compaction has removed. No reader is told of those offsets, so no position reaches them.
func (c Clusters) probe(ctx context.Context, goals []goal, a *Answer) {
	ctx, cancel := context.WithTimeout(ctx, c.stepTime(c.Group.Cluster))
	defer cancel()
	for _, to := range goals {
		p, known := a.Read[to.TopicPartition]
		if !known || a.Err != nil || to.isUnknown() {
			return
		}
		at, topic := c.clusterOf(to.Topic)
		if empty, _ := at.Empty(ctx, topic, to.Partition, p.Done, to.end-1); !empty { // after an error the load waits on, and its reader reports the cause
			return
		}
		p.Done = max(p.Done, to.end)
		a.Read[to.TopicPartition] = p
	}
}

// list adds the ends of one cluster, and reports whether it has found any.
func (c Clusters) list(ctx context.Context, at *cluster.Client, topics map[string][]string, a *Answer) bool {
	ctx, cancel := context.WithTimeout(ctx, c.stepTime(at))
	defer cancel()
	ends, err := at.KnownEnds(ctx, slices.Collect(maps.Keys(topics)))
	a.Err = cmp.Or(a.Err, err)
	for tp, end := range ends {
		for _, name := range topics[tp.Topic] {
			a.Ends[module.TopicPartition{Topic: name, Partition: tp.Partition}] = end
		}
	}
	return len(ends) > 0
}
