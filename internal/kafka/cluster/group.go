package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/balance"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// Group is the consumer group of an application's workers, as its coordinator tells of it.
type Group struct {
	Cluster *Client
	Name    string
	// Consumer is set for a group of the consumer protocol, where the brokers distribute the partitions.
	Consumer bool
	// Topic is the one whose partitions the group distributes.
	Topic string
	// TopicIDs are of the topics that the group has offsets of.
	TopicIDs *TopicIDs
}

// ClientID is how a worker calls itself in the group: by its name and the nonce of its process. A group tells the client
// ids of its members in every state. A named member that comes back keeps the client id of its first process there
// (Kafka 4.1, replaceStaticMember), so the nonce is the member's own only where members have no instance id.
func ClientID(name, nonce string) string { return name + "/" + nonce }

// ParseClientID returns the worker's name and its process' nonce from the client id of a group member; the nonce is
// empty for a member that is no worker.
func ParseClientID(id string) (name, nonce string) {
	name, nonce, _ = strings.Cut(id, "/")
	return name, nonce
}

// Member is one live member of a group. While the group rebalances it may tell neither the nonce nor what the member owns.
type Member struct {
	Name, Nonce, Host string
	Owns              []int32
	ID                string // that the group has given to it when it joined
	Rack              string // that it has joined with
	Coordinator       int32  // the broker that has described it
}

// Owner is the member that has a partition; one without a name when none has it.
func (g *Group) Owner(ctx context.Context, partition int32) (Member, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	live, err := g.Members(ctx)
	if at := slices.IndexFunc(live, func(m Member) bool { return slices.Contains(m.Owns, partition) }); at >= 0 {
		return live[at], nil
	}
	return Member{}, err
}

// Members are the live members; there are none before anybody has joined.
func (g *Group) Members(ctx context.Context) (live []Member, err error) {
	live, _, err = g.describe(ctx)
	return live, err
}

// IsSpare reports whether the group has given all partitions to workers of other names, and moves none.
func (g *Group) IsSpare(ctx context.Context, name string, partitions int32) (bool, error) {
	live, state, err := g.describe(ctx)
	return err == nil && isSpare(live, state, name, partitions), err
}

func isSpare(live []Member, state, name string, partitions int32) bool {
	others := map[int32]bool{}
	for _, m := range live {
		for _, p := range m.Owns {
			others[p] = m.Name != name
		}
	}
	for p := range partitions {
		if !others[p] {
			return false
		}
	}
	return state == "Stable"
}

// describe gives the live members, and the state of the group in Kafka's words.
func (g *Group) describe(ctx context.Context) (live []Member, state string, err error) {
	if g.Consumer {
		groups, err := g.Cluster.admin.DescribeConsumerGroups(ctx, g.Name)
		if err == nil {
			err = groups.Error()
		}
		for _, m := range groups[g.Name].Members {
			name, nonce := ParseClientID(m.ClientID)
			owns := maps.Keys(m.Assignment[g.Topic])
			if _, unnamed := m.Assignment[""]; unnamed { // the development broker tells a topic by its id alone, and the group has but one
				owns = maps.Keys(m.Assignment[""])
			}
			live = append(live, Member{name, nonce, hostOf(m.ClientHost), slices.Collect(owns), m.MemberID, orEmpty(m.RackID), groups[g.Name].Coordinator.NodeID})
		}
		return live, groups[g.Name].State, g.describeError(err)
	}
	groups, err := g.Cluster.admin.DescribeGroups(ctx, g.Name)
	if err == nil {
		err = groups.Error()
	}
	for _, m := range groups[g.Name].Members {
		name, _ := ParseClientID(m.ClientID)
		live = append(live, Member{name, toldNonce(m), hostOf(m.ClientHost), toldPartitions(m, g.Topic), m.MemberID, toldRack(m), groups[g.Name].Coordinator.NodeID})
	}
	return live, groups[g.Name].State, g.describeError(err)
}

// toldNonce is the nonce that a member gave when it joined. A group tells it only while it is stable.
func toldNonce(m kadm.DescribedGroupMember) string {
	meta, is := m.Join.AsConsumer()
	if !is {
		return ""
	}
	local, err := balance.ParseLocal(meta.UserData)
	if err != nil {
		return ""
	}
	return local.Nonce
}

// toldRack is the rack that a member gave when it joined. A group tells it only while it is stable.
func toldRack(m kadm.DescribedGroupMember) string {
	if meta, is := m.Join.AsConsumer(); is {
		return orEmpty(meta.Rack)
	}
	return ""
}

func orEmpty(text *string) string {
	if text == nil {
		return ""
	}
	return *text
}

// toldPartitions are those of a topic that a member was assigned.
func toldPartitions(m kadm.DescribedGroupMember, topic string) (owns []int32) {
	assigned, is := m.Assigned.AsConsumer()
	if !is {
		return nil
	}
	for _, t := range assigned.Topics {
		if t.Topic == topic {
			owns = append(owns, t.Partitions...)
		}
	}
	return owns
}

func (g *Group) describeError(err error) error {
	if err == nil || errors.Is(err, kerr.GroupIDNotFound) { // nobody has joined it yet
		return nil
	}
	return fmt.Errorf("describe group %s: %w", g.Name, err)
}

// Offset is what a group has committed for a topic partition.
type Offset struct {
	At       int64 // -1: nothing
	Metadata string
}

// GroupOffsets are all offsets that a group has. Those that a transaction holds are waited for.
func (c *Client) GroupOffsets(ctx context.Context, group string) (map[module.TopicPartition]int64, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	if err := DropFenced(ctx, c.Requests); err != nil { // a stale coordinator has older offsets
		return nil, err
	}
	committed, err := c.admin.FetchOffsets(kadm.RequireStable(ctx), group)
	if errors.Is(err, kerr.GroupIDNotFound) {
		return nil, nil
	}
	if err = cmp.Or(err, committed.Error()); err != nil {
		return nil, fmt.Errorf("fetch the offsets of group %s: %w", group, err)
	}
	offsets := map[module.TopicPartition]int64{}
	committed.Each(func(o kadm.OffsetResponse) {
		if o.At >= 0 {
			offsets[module.TopicPartition{Topic: o.Topic, Partition: o.Partition}] = o.At
		}
	})
	return offsets, nil
}

// OffsetMetadata returns what stands beside the offsets of a group, as they were committed last.
func (c *Client) OffsetMetadata(ctx context.Context, group string) (texts []string, err error) {
	committed, err := c.admin.FetchOffsets(ctx, group)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, fmt.Errorf("fetch the offsets of group %s: %w", group, err)
	}
	committed.Each(func(o kadm.OffsetResponse) { texts = append(texts, o.Metadata) })
	return texts, nil
}

// StableOffsets reads the group's offsets of partitions; stable is false while a transaction holds one of them.
func (g *Group) StableOffsets(ctx context.Context, partitions []module.TopicPartition) (offsets map[module.TopicPartition]Offset, stable bool, err error) {
	return g.offsets(ctx, partitions, true)
}

// Offsets reads the group's offsets of partitions as they were committed last, whatever a transaction is about to change.
func (g *Group) Offsets(ctx context.Context, partitions []module.TopicPartition) (map[module.TopicPartition]Offset, error) {
	offsets, _, err := g.offsets(ctx, partitions, false)
	return offsets, err
}

func (g *Group) offsets(ctx context.Context, partitions []module.TopicPartition, requireStable bool) (offsets map[module.TopicPartition]Offset, stable bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout+g.Cluster.Allowance())
	defer cancel()
	if requireStable {
		if err := DropFenced(ctx, g.Cluster.Requests); err != nil { // a stale coordinator has older offsets
			return nil, false, err
		}
	}
	asked := g.fetchOf(partitions)
	r := kmsg.NewPtrOffsetFetchRequest()
	r.RequireStable, r.Groups = requireStable, []kmsg.OffsetFetchRequestGroup{asked}
	response, err := g.Cluster.admin.offsetFetch(ctx, r)
	if err != nil {
		return nil, false, fmt.Errorf("fetch the offsets of group %s: %w", g.Name, err)
	}
	if len(response.Groups) != 1 {
		return nil, false, fmt.Errorf("fetch the offsets of group %s: the broker's answer lacks the group", g.Name)
	}
	answer := &response.Groups[0]
	if err := kerr.ErrorForCode(answer.ErrorCode); err != nil {
		return nil, false, g.unstable(err)
	}
	names := map[[16]byte]string{}
	for _, t := range asked.Topics {
		names[t.TopicID] = t.Topic
	}
	offsets = map[module.TopicPartition]Offset{}
	for _, t := range answer.Topics {
		name := cmp.Or(t.Topic, names[t.TopicID])
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return nil, false, g.unstable(err)
			}
			o := Offset{At: p.Offset}
			if p.Metadata != nil {
				o.Metadata = *p.Metadata
			}
			offsets[module.TopicPartition{Topic: name, Partition: p.Partition}] = o
		}
	}
	for _, p := range partitions {
		if _, is := offsets[p]; !is {
			offsets[p] = Offset{At: -1}
		}
	}
	return offsets, true, nil
}

// fetchOf asks for the offsets of partitions, each topic once.
func (g *Group) fetchOf(partitions []module.TopicPartition) kmsg.OffsetFetchRequestGroup {
	asked := kmsg.NewOffsetFetchRequestGroup()
	asked.Group = g.Name
	places := map[string]int{}
	for _, p := range partitions {
		at, is := places[p.Topic]
		if !is {
			at = len(asked.Topics)
			places[p.Topic] = at
			t := kmsg.NewOffsetFetchRequestGroupTopic()
			t.Topic, t.TopicID = p.Topic, g.TopicIDs.Of(p.Topic)
			asked.Topics = append(asked.Topics, t)
		}
		asked.Topics[at].Partitions = append(asked.Topics[at].Partitions, p.Partition)
	}
	return asked
}

// unstable is nil for the answer that means to ask again.
func (g *Group) unstable(err error) error {
	if errors.Is(err, kerr.UnstableOffsetCommit) {
		return nil
	}
	return fmt.Errorf("fetch the offsets of group %s: %w", g.Name, err)
}

// hostOf is the machine that a member connects from. Brokers write a slash before it, or a port behind it.
func hostOf(client string) string {
	client = strings.TrimPrefix(client, "/")
	if host, _, err := net.SplitHostPort(client); err == nil {
		return host
	}
	return client
}
