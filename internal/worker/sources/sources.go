// Package sources knows which topic partitions an application reads, of its own cluster and of others, and which partition of
// the application each of them belongs to.
package sources

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// Source is a topic partition that belongs to a partition of the application.
type Source struct {
	Topic     string // as module.Ingress.SourceName gives it
	Partition int32
	Owner     int32 // the application's partition
}

// Config is what Sources are made of.
type Config struct {
	Module *module.Module
	Plan   *topics.Plan
	Log    *slog.Logger
	// Client asks the application's cluster for its topics.
	Client *kgo.Client
	// Separate are the ingresses that are read apart.
	Separate []*Separate
	// Lost is called by the first look that finds the changelog or the mailbox deleted; it may be nil.
	Lost func(error)
}

// Sources are those of an application. Their methods may be called concurrently.
type Sources struct {
	// Topics are the ingress topics of the application's cluster, as they were at the start.
	Topics []topics.Topic
	// Later are those of them that the module has got while the worker ran.
	Later []string

	c       Config
	cluster *cluster.Client
	ids     map[string][16]byte
	sizes   *sizes
	lost    *atomic.Bool    // Config.Lost has been told
	names   map[string]bool // see Has
}

// New has the sources of a planned application.
func New(c Config) *Sources {
	s := &Sources{c: c, cluster: cluster.New(c.Client), ids: c.Plan.IDs(), sizes: &sizes{}, lost: new(atomic.Bool)}
	for _, t := range c.Plan.Topics {
		if t.Role == topics.RoleIngress || t.Role == topics.RoleOwn {
			s.Topics = append(s.Topics, t)
			s.sizes.seen(t.Name, t.Partitions)
		}
	}
	for _, separate := range c.Separate {
		separate.own = s
	}
	s.name()
	return s
}

// With returns the sources of another version of the module. It differs in topics of the application's cluster only, which are in the
// plan; without one they are as before. What is known of the others stays, also of those that the module has no longer: their
// last records may still be in work.
func (s *Sources) With(m *module.Module, plan *topics.Plan) *Sources {
	c := s.c
	c.Module = m
	now := &Sources{c: c, cluster: s.cluster, ids: maps.Clone(s.ids), sizes: s.sizes, lost: s.lost, Later: s.Later}
	if plan == nil {
		now.Topics = s.Topics
		now.name()
		return now
	}
	known := map[string]topics.Topic{}
	for _, t := range s.Topics {
		known[t.Name] = t
	}
	for _, t := range plan.Topics {
		if t.Role != topics.RoleIngress && t.Role != topics.RoleOwn {
			continue
		}
		if before, is := known[t.Name]; is {
			t = before
		} else {
			if !slices.Contains(now.Later, t.Name) {
				now.Later = append(slices.Clip(now.Later), t.Name)
			}
			now.ids[t.Name] = plan.IDs()[t.Name]
			now.sizes.seen(t.Name, t.Partitions)
		}
		now.Topics = append(now.Topics, t)
	}
	now.name()
	return now
}

// name notes the names of the sources.
func (s *Sources) name() {
	s.names = map[string]bool{s.c.Plan.MailboxName(): true}
	for i := range s.c.Module.Ingresses {
		for _, t := range s.c.Module.Ingresses[i].Topics {
			s.names[s.c.Module.Ingresses[i].SourceName(t.Topic)] = true
		}
	}
}

// Has reports whether the application reads a source: its mailbox, or one of an ingress that the module has.
func (s *Sources) Has(name string) bool { return s.names[name] }

// Of are the sources that a partition has as far as is known: its mailbox first, then the ingress partitions q with
// q % N == p, whose keyed records belong here when the topic is aligned, one for each ingress that reads the topic. Those of
// other clusters are not among them: see Separate.
func (s *Sources) Of(id int32) []Source {
	mailbox := s.c.Plan.MailboxName()
	all := []Source{{mailbox, id, id}}
	for _, t := range s.Topics {
		for _, in := range s.ReadersOf(t.Name) {
			for q := id; q < s.sizes.of(t.Name); q += s.c.Plan.Partitions {
				all = append(all, Source{in.SourceName(t.Name), q, id})
			}
		}
	}
	return all
}

// Names are those of the sources of all ingress topics.
func (s *Sources) Names() (names []string) {
	for _, t := range s.Topics {
		for _, in := range s.ReadersOf(t.Name) {
			names = append(names, in.SourceName(t.Name))
		}
	}
	return names
}

// Count returns how many partitions the topic of a source is known to have. That is 0 until another cluster has been reached.
func (s *Sources) Count(name string) int32 {
	if separate := s.SeparateOf(name); separate != nil {
		t, _ := separate.Topic(name)
		return t.Partitions
	}
	return s.sizes.of(name)
}

// PartitionsOf are the partitions of an ingress topic that belong to a partition of the application. The first one is among
// them also before the topic has it.
func (s *Sources) PartitionsOf(topic string, id int32) []int32 {
	all := []int32{id}
	for q := id + s.c.Plan.Partitions; q < s.sizes.of(topic); q += s.c.Plan.Partitions {
		all = append(all, q)
	}
	return all
}

// ReadersOf are the ingresses that read a topic of the application's cluster, in the order of the module.
func (s *Sources) ReadersOf(topic string) (all []*module.Ingress) {
	for i := range s.c.Module.Ingresses {
		in := &s.c.Module.Ingresses[i]
		if in.OtherCluster == nil && Reads(in, topic) {
			all = append(all, in)
		}
	}
	return all
}

// Reads reports whether an ingress reads a topic, on its own cluster.
func Reads(in *module.Ingress, topic string) bool {
	return slices.ContainsFunc(in.Topics, func(t module.IngressTopic) bool { return t.Topic == topic })
}

// IngressOf is the ingress that a source is read for.
func (s *Sources) IngressOf(name string) *module.Ingress {
	in, _ := s.find(name)
	if in == nil {
		panic("sources: no ingress reads topic " + name)
	}
	return in
}

// InvalidHandling says what becomes of the invalid records of a source. Messages of a topic that the module has no longer may still wait: they
// become dead letters.
func (s *Sources) InvalidHandling(name string) (h module.InvalidHandling, evenIfMost bool) {
	if _, topic := s.find(name); topic != nil {
		return topic.Invalid, topic.InvalidEvenIfMost
	}
	return module.InvalidHandling{Type: module.InvalidDeadLetter, LogLevel: slog.LevelWarn}, false
}

// find returns the ingress and the topic of a source, or nil if the module has none of that name.
func (s *Sources) find(name string) (*module.Ingress, *module.IngressTopic) {
	for i := range s.c.Module.Ingresses {
		in := &s.c.Module.Ingresses[i]
		for j := range in.Topics {
			if in.SourceName(in.Topics[j].Topic) == name {
				return in, &in.Topics[j]
			}
		}
	}
	return nil, nil
}

// IngressesOf counts the ingresses that give a function batches of a topic with the name of a source's
// topic. Their clusters are not compared, because one cluster can have several addresses, and a copy of a
// cluster has the same topic ids.
func (s *Sources) IngressesOf(fn module.TypeName, source string) (count int) {
	_, topic := s.find(source)
	if topic == nil {
		return 0
	}
	for i := range s.c.Module.Ingresses {
		for j := range s.c.Module.Ingresses[i].Topics {
			t := &s.c.Module.Ingresses[i].Topics[j]
			if _, takes := t.Batches[fn]; takes && t.Topic == topic.Topic {
				count++
			}
		}
	}
	return count
}

// FilledByProgram reports whether the program itself produces to an ingress topic.
func (s *Sources) FilledByProgram(topic string) bool {
	for i := range s.c.Module.Ingresses {
		for j := range s.c.Module.Ingresses[i].Topics {
			if t := &s.c.Module.Ingresses[i].Topics[j]; t.Own && t.Topic == topic {
				return true
			}
		}
	}
	return false
}

// SeparateOf is the separate ingress of a source, nil for a source of none.
func (s *Sources) SeparateOf(name string) *Separate {
	if !module.HasIngressID(name) {
		return nil
	}
	for _, separate := range s.c.Separate {
		if topic := separate.TopicOf(name); topic != name && !module.HasIngressID(topic) {
			return separate
		}
	}
	return nil
}

// ClusterOf has the cluster of a source, and the name that its topic has there.
func (s *Sources) ClusterOf(name string) (c *cluster.Client, topic string) {
	if separate := s.SeparateOf(name); separate != nil {
		return separate.Cluster(), separate.TopicOf(name)
	}
	return s.cluster, name
}

// TopicID is the id of a source's topic as it was first seen.
func (s *Sources) TopicID(name string) [16]byte {
	if separate := s.SeparateOf(name); separate != nil {
		t, _ := separate.Topic(name)
		return t.ID
	}
	return s.ids[name]
}

// Topic returns the settings of a source's topic, and the id that its cluster has told. The settings are
// nil if the module lacks the topic, or if its cluster has not answered yet.
func (s *Sources) Topic(name string) (topic *module.IngressTopic, id [16]byte) {
	if separate := s.SeparateOf(name); separate != nil {
		if _, seen := separate.Topic(name); !seen {
			return nil, id
		}
	}
	_, topic = s.find(name)
	return topic, state.ToldID(s.TopicID(name))
}

// CheckTopicID compares the id that a stored row has for a topic with the one that the topic has. Offsets in the row mean
// nothing for another topic of the same name. Where the cluster tells no ids nothing is compared.
func (s *Sources) CheckTopicID(name string, stored [16]byte) error {
	switch {
	case state.SameTopic(stored, s.TopicID(name)):
		return nil
	case name == s.c.Plan.MailboxName():
		return topics.LostMailbox("topic %s was deleted and recreated since this application read it", name)
	}
	return errRecreated(name)
}

func errRecreated(topic string) error {
	return fmt.Errorf("topic %s was deleted and recreated since this application read it, so the offsets that the application has mean other records now: "+
		"create the topic under a new name and write that into the module, which keeps the state; "+
		"to begin without state, use another application id, or delete the topics, the consumer group and the state folders of this one", topic)
}

func (s *Sources) describe(ctx context.Context, names []string) ([]kmsg.MetadataResponseTopic, error) {
	ctx, cancel := context.WithTimeout(ctx, cluster.Timeout)
	defer cancel()
	r := kmsg.NewPtrMetadataRequest()
	for _, name := range names {
		t := kmsg.NewMetadataRequestTopic()
		t.Topic = &name
		r.Topics = append(r.Topics, t)
	}
	answer, err := r.RequestWith(ctx, s.c.Client)
	if err != nil {
		return nil, fmt.Errorf("read the partitions of the application's topics: %w", err)
	}
	return answer.Topics, nil
}

// Look asks the cluster how many partitions the ingress topics have. It also fails where CheckOwnTopics does.
func (s *Sources) Look(ctx context.Context) error {
	found, err := s.describeWithOwn(ctx, s.Topics)
	if err != nil {
		return err
	}
	for _, t := range found {
		if t.Topic == nil || t.ErrorCode != 0 || !state.SameTopic(s.ids[*t.Topic], t.TopicID) {
			continue // gone for now, or another topic: whoever reads it finds that out
		}
		if *t.Topic == s.c.Plan.ChangelogName() || *t.Topic == s.c.Plan.MailboxName() {
			continue
		}
		before, grown := s.sizes.seen(*t.Topic, int32(len(t.Partitions)))
		if !grown {
			continue
		}
		s.c.Log.Info("an ingress topic has got more partitions", "topic", *t.Topic, "from", before, "to", len(t.Partitions))
		if int32(len(t.Partitions))%s.c.Plan.Partitions != 0 && s.keysAreIDs(*t.Topic) {
			s.c.Log.Warn("the partitions of an ingress topic are no multiple of the application's: many of its records go through the mailbox topic, which is slower",
				"topic", *t.Topic, "partitions", s.c.Plan.Partitions)
		}
	}
	return nil
}

// keysAreIDs reports whether some ingress takes the keys of a topic as ids. Other records go through the mailbox with any number of partitions.
func (s *Sources) keysAreIDs(topic string) bool {
	return slices.ContainsFunc(s.c.Module.Ingresses, func(in module.Ingress) bool {
		return slices.ContainsFunc(in.Topics, func(t module.IngressTopic) bool {
			onlyBatches := len(t.Batches) > 0 && len(t.Batches) == len(t.Targets) // Their records never cross.
			return t.Topic == topic && t.ID.IsZero() && !onlyBatches
		})
	})
}

// sizes are the partition counts of the ingress topics as they were seen last. They only grow: a topic with fewer
// partitions is another topic, which its id tells.
type sizes struct {
	mu     sync.RWMutex
	counts map[string]int32
}

func (s *sizes) of(topic string) int32 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.counts[topic]
}

// seen takes in a count and reports whether the topic has grown from one that was known.
func (s *sizes) seen(topic string, count int32) (before int32, grown bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	before = s.counts[topic]
	if count <= before {
		return before, false
	}
	if s.counts == nil {
		s.counts = map[string]int32{}
	}
	s.counts[topic] = count
	return before, before > 0
}
