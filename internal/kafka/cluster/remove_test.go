package cluster

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// What only Kafka does at a removal is tested in test/realcluster.
func TestAMemberIsRemovedOnce(t *testing.T) {
	t.Parallel()
	for name, consumer := range map[string]bool{"classic": false, "consumer": true} {
		virtual.Subtest(t, name, func(t *testing.T) {
			group := groupOfOne(t, consumer)
			members, err := group.Members(t.Context())
			if err != nil || len(members) != 1 {
				t.Fatalf("the group tells of %v: %v", members, err)
			}
			if removed, err := group.Remove(t.Context(), members[0], "a test"); !removed || err != nil {
				t.Errorf("removed: %v, %v", removed, err)
			}
			if removed, err := group.Remove(t.Context(), members[0], "a test"); removed && !consumer || err != nil { // with the consumer protocol it is back under its id
				t.Errorf("removed again: %v, %v", removed, err)
			}
		})
	}
}

// groupOfOne is a group on a development broker, which one member has joined.
func groupOfOne(t *testing.T, consumer bool) *Group {
	b, err := broker.Start(broker.Config{Listen: memnet.Listen, Topics: []broker.Topic{{Name: "mail", Partitions: 2}}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Close)
	protocol, joined := kgo.InstanceID("w"), make(chan struct{}, 8)
	if consumer {
		protocol = kgo.ServerSideBalancer()
	}
	member, err := virtual.NewClient(kgo.SeedBrokers(b.Addr()), kgo.ConsumerGroup("app"), kgo.ConsumeTopics("mail"), kgo.ClientID(ClientID("w", "n")), protocol,
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { joined <- struct{}{} }))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(member.Close)
	wait.Receive(t, "the member to join", joined)
	return &Group{Cluster: New(manualClient(t, b.Addr())), Name: "app", Consumer: consumer, Topic: "mail"}
}

func TestASuccessorUnderTheSameNameIsNotRemoved(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		group := groupOfOne(t, false)
		if removed, err := group.Remove(t.Context(), Member{Name: "w", ID: "of-its-predecessor"}, "a test"); removed || err != nil {
			t.Errorf("removed: %v, %v", removed, err)
		}
		if members, err := group.Members(t.Context()); len(members) != 1 || err != nil {
			t.Errorf("the group has %v: %v", members, err)
		}
	})
}
