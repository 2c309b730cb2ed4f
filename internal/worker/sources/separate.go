package sources

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// otherClusterTimeout bounds one look at another cluster.
const otherClusterTimeout = 5 * time.Second

// Separate is an ingress that a client of its own reads: one of another cluster, or one that shares topics of the
// application's cluster with an earlier ingress, because a client reads a topic once. How far its sources are read is in the
// changelog alone: the application's group has no offsets of them.
type Separate struct {
	Ingress  *module.Ingress
	Settings kafka.Settings // of the ingress' cluster

	own     *Sources
	client  *kgo.Client // of look-ups, and cluster over it; the Look's until a topic is seen
	cluster *cluster.Client

	mu     sync.RWMutex
	topics map[string]Topic // that were seen, by the name of the source
}

// Topic is what is known of a topic. Its id is that of when it was first seen.
type Topic struct {
	Name       string // of its sources
	ID         [16]byte
	Partitions int32
	Retention  time.Duration
	Largest    int64 // record that it takes; 0: not known
}

// Separates are the separate ingresses of a module; nothing is connected yet.
func Separates(m *module.Module, own kafka.Settings, options ...kgo.Opt) (all []*Separate, err error) {
	for i := range m.Ingresses {
		in := &m.Ingresses[i]
		shares := slices.ContainsFunc(in.Topics, func(t module.IngressTopic) bool { return t.Shared })
		settings := own
		switch {
		case in.OtherCluster != nil:
			of, err := kafka.ForIngress(in)
			if err != nil {
				return nil, fmt.Errorf("ingress %s: %w", in.ID, err)
			}
			settings = of.With(options...)
		case !shares:
			continue
		}
		all = append(all, &Separate{Ingress: in, Settings: settings, topics: map[string]Topic{}})
	}
	return all, nil
}

// OfOtherCluster reports whether the ingress is read from another cluster than the application's.
func (s *Separate) OfOtherCluster() bool { return s.Ingress.OtherCluster != nil }

// Look asks another cluster for the topics of the ingress. Those that are missing make an error; the others are noted. One
// look runs at a time.
func (s *Separate) Look(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, otherClusterTimeout)
	defer cancel()
	if s.client == nil {
		client, err := s.Settings.Open()
		if err != nil {
			return err
		}
		s.client, s.cluster = client, cluster.New(client)
	}
	r := kmsg.NewPtrMetadataRequest()
	for i := range s.Ingress.Topics {
		t := kmsg.NewMetadataRequestTopic()
		t.Topic = &s.Ingress.Topics[i].Topic
		r.Topics = append(r.Topics, t)
	}
	answer, err := r.RequestWith(ctx, s.client)
	if err != nil {
		return fmt.Errorf("read the topics of %s: %w", s.Ingress.ID, err)
	}
	var missing []error
	for _, t := range answer.Topics {
		if t.Topic == nil {
			continue
		}
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
			missing = append(missing, fmt.Errorf("topic %s: %w", *t.Topic, err))
			continue
		}
		s.seen(ctx, *t.Topic, t.TopicID, int32(len(t.Partitions)))
	}
	return errors.Join(missing...)
}

// seen notes a topic. One with another id is another topic: whoever reads it finds that out.
func (s *Separate) seen(ctx context.Context, topic string, id [16]byte, partitions int32) {
	name := s.Ingress.SourceName(topic)
	before, known := s.Topic(name)
	if known && (!state.SameTopic(before.ID, id) || before.Partitions >= partitions) {
		return
	}
	now := Topic{name, id, partitions, before.Retention, before.Largest}
	if !known {
		now.Retention, now.Largest = s.configured(ctx, topic)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.topics[name] = now
}

// configured is how long a topic keeps its records, for ever where the worker may not know, and the largest that it takes.
func (s *Separate) configured(ctx context.Context, topic string) (retention time.Duration, largest int64) {
	settings, err := s.cluster.DescribeTopicConfigs(ctx, topic)
	if err != nil {
		return Forever, 0
	}
	if n, err := strconv.ParseInt(settings[topic]["max.message.bytes"], 10, 64); err == nil {
		largest = max(n, 0)
	}
	return duration(settings[topic]["retention.ms"]), largest
}

// Forever is longer than any process lives.
const Forever = 100 * 365 * 24 * time.Hour

// Retention is how long a planned topic keeps its records.
func Retention(t topics.Topic) time.Duration { return duration(t.Configs["retention.ms"]) }

// duration reads milliseconds; without them, and when they are negative, it is Forever.
func duration(milliseconds string) time.Duration {
	ms, err := strconv.ParseInt(milliseconds, 10, 64)
	if err != nil || ms < 0 {
		return Forever
	}
	return time.Duration(min(ms, Forever.Milliseconds())) * time.Millisecond
}

// Topic is what is known under the name of a source.
func (s *Separate) Topic(name string) (t Topic, known bool) {
	if !s.OfOtherCluster() {
		for _, t := range s.own.Topics {
			if t.Name == s.TopicOf(name) {
				return Topic{Name: name, ID: s.own.ids[t.Name], Partitions: s.own.sizes.of(t.Name), Retention: Retention(t)}, true
			}
		}
		return t, false
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	t, known = s.topics[name]
	return t, known
}

// Topics are the topics of another cluster that were seen by now, in the order of their names.
func (s *Separate) Topics() []Topic {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.SortedFunc(maps.Values(s.topics), func(a, b Topic) int { return strings.Compare(a.Name, b.Name) })
}

// TopicOf is the name that a source's topic has on its cluster.
func (s *Separate) TopicOf(name string) string {
	return strings.TrimPrefix(name, s.Ingress.ID.String()+":")
}

// In are the partitions q with q % n == id of topics.
func In(topics []Topic, id, n int32) (all []Source) {
	for _, t := range topics {
		for q := id; q < t.Partitions; q += n {
			all = append(all, Source{t.Name, q, id})
		}
	}
	return all
}

// Cluster answers questions about its topics.
func (s *Separate) Cluster() *cluster.Client {
	if !s.OfOtherCluster() {
		return s.own.cluster
	}
	return s.cluster
}

// Close ends the look-ups of another cluster.
func (s *Separate) Close() {
	if s.client != nil {
		s.client.Close()
	}
}
