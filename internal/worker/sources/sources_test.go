package sources

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// start is a broker with topics, and a client of it.
func start(t *testing.T, topics ...broker.Topic) (address string, client *kgo.Client) {
	t.Helper()
	b, err := broker.Start(broker.Config{Listen: memnet.Listen, Topics: topics})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Close)
	settings, err := kafka.NewSettings([]string{b.Addr()}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if client, err = settings.Open(virtual.ClientOptions()...); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return b.Addr(), client
}

// ingress reads topics; address is that of another cluster, or empty.
func ingress(name, address string, topics ...string) module.Ingress {
	in := module.Ingress{ID: protocol.TypeName{Namespace: "test", Name: name}, Routed: true, Address: address}
	for _, topic := range topics {
		t := module.DefaultIngressTopic()
		t.Topic = topic
		in.Topics = append(in.Topics, t)
	}
	return in
}

// of are the sources of an application with two partitions.
func of(t *testing.T, brokers string, client *kgo.Client, ingresses ...module.Ingress) *Sources {
	t.Helper()
	functions := module.DefaultEndpoint()
	functions.Functions, functions.URLPathTemplate = module.Pattern{Namespace: "test", Name: "*"}, "http://localhost:8000/"
	m, err := module.Assemble(nil, module.Parts{
		Application: &module.Application{ID: "app", Partitions: 2, Brokers: brokers}, Ingresses: ingresses, Endpoints: []module.Endpoint{functions},
	}, module.Options{Brokers: []string{brokers}})
	if err != nil {
		t.Fatal(err)
	}
	plan, err := topics.New(t.Context(), client, m, topics.Options{})
	if err != nil {
		t.Fatal(err)
	}
	own, err := kafka.NewSettings([]string{brokers}, nil)
	if err != nil {
		t.Fatal(err)
	}
	separate, err := Separates(m, own.With(virtual.ClientOptions()...), virtual.ClientOptions()...)
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range separate {
		t.Cleanup(s.Close)
	}
	return New(Config{Module: m, Plan: plan, Log: slog.New(slog.DiscardHandler), Client: client, Separate: separate})
}

func TestEachTopicPartitionBelongsToOnePartitionOfTheApplication(t *testing.T) {
	virtual.Test(t, testEachTopicPartitionBelongsToOnePartitionOfTheApplication)
}

func testEachTopicPartitionBelongsToOnePartitionOfTheApplication(t *testing.T) {
	address, client := start(t, broker.Topic{Name: "in", Partitions: 3}, broker.Topic{Name: "other", Partitions: 1})
	s := of(t, address, client, ingress("a", "", "in", "other"))
	for id, want := range [][]Source{
		{{"app-mailbox", 0, 0}, {"in", 0, 0}, {"in", 2, 0}, {"other", 0, 0}},
		{{"app-mailbox", 1, 1}, {"in", 1, 1}},
	} {
		if got := s.Of(int32(id)); !slices.Equal(got, want) {
			t.Errorf("partition %d has %v, want %v", id, got, want)
		}
	}
}

// Each ingress of a topic reads all of it: the first under the topic's name, the others under their own.
func TestIngressesOfOneTopicHaveSourcesOfTheirOwn(t *testing.T) {
	virtual.Test(t, testIngressesOfOneTopicHaveSourcesOfTheirOwn)
}

func testIngressesOfOneTopicHaveSourcesOfTheirOwn(t *testing.T) {
	address, client := start(t, broker.Topic{Name: "in", Partitions: 1})
	s := of(t, address, client, ingress("a", "", "in"), ingress("b", "", "in"))
	if got, want := s.Names(), []string{"in", "test/b:in"}; !slices.Equal(got, want) {
		t.Fatalf("the sources are %v, want %v", got, want)
	}
	for name, want := range map[string]string{"in": "a", "test/b:in": "b"} {
		if got := s.IngressOf(name).ID.Name; got != want {
			t.Errorf("%s is read for %s, want %s", name, got, want)
		}
		if _, topic := s.ClusterOf(name); topic != "in" {
			t.Errorf("%s is read from topic %s", name, topic)
		}
	}
}

func TestNewPartitionsAreFound(t *testing.T) { virtual.Test(t, testNewPartitionsAreFound) }

func testNewPartitionsAreFound(t *testing.T) {
	address, client := start(t, broker.Topic{Name: "in", Partitions: 1})
	s := of(t, address, client, ingress("a", "", "in"))
	if _, err := kadm.NewClient(client).CreatePartitions(t.Context(), 2, "in"); err != nil {
		t.Fatal(err)
	}
	if got := len(s.Of(0)); got != 2 {
		t.Errorf("%d sources before a look, want 2", got)
	}
	if err := s.Look(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got, want := s.Of(0), []Source{{"app-mailbox", 0, 0}, {"in", 0, 0}, {"in", 2, 0}}; !slices.Equal(got, want) {
		t.Errorf("after the look %v, want %v", got, want)
	}
}

// Offsets of a topic mean nothing for another one with its name.
func TestARecreatedTopicIsNotTakenForTheOldOne(t *testing.T) {
	virtual.Test(t, testARecreatedTopicIsNotTakenForTheOldOne)
}

func testARecreatedTopicIsNotTakenForTheOldOne(t *testing.T) {
	address, client := start(t, broker.Topic{Name: "in", Partitions: 1})
	s := of(t, address, client, ingress("a", "", "in"))
	before := s.TopicID("in")
	admin := kadm.NewClient(client)
	if _, err := admin.DeleteTopics(t.Context(), "in"); err != nil {
		t.Fatal(err)
	}
	created, err := admin.CreateTopics(t.Context(), 4, 1, nil, "in")
	if err != nil {
		t.Fatal(err)
	}
	if err := s.CheckTopicID("in", created["in"].ID); err == nil || !strings.Contains(err.Error(), "topic in was deleted and recreated") {
		t.Errorf("recreated: %v", err)
	}
	if err := s.Look(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := len(s.Of(0)); got != 2 {
		t.Errorf("the new topic's partitions are taken for ones that the old one has got: %v", s.Of(0))
	}
	if err := s.CheckTopicID("in", before); err != nil {
		t.Errorf("a row of the topic as it was at the start: %v", err)
	}
	if err := s.CheckTopicID("in", [16]byte{1}); err == nil {
		t.Error("a row of another topic is accepted")
	}
}

func TestAnIngressOfAnotherClusterIsReadApart(t *testing.T) {
	virtual.Test(t, testAnIngressOfAnotherClusterIsReadApart)
}

func testAnIngressOfAnotherClusterIsReadApart(t *testing.T) {
	address, client := start(t, broker.Topic{Name: "app-in", Partitions: 1})
	forADay := map[string]string{"retention.ms": "86400000", "max.message.bytes": "5000"}
	far, farClient := start(t, broker.Topic{Name: "in", Partitions: 3, Configs: forADay})
	s := of(t, address, client, ingress("a", "", "app-in"), ingress("far", far, "in", "late"))
	separate := s.SeparateOf("test/far:in")
	if separate == nil || !separate.OfOtherCluster() || s.SeparateOf("app-in") != nil {
		t.Fatalf("%+v", separate)
	}
	if err := separate.Look(t.Context()); err == nil || !strings.Contains(err.Error(), "topic late") {
		t.Errorf("a topic is missing, and the look says: %v", err)
	}
	if got, want := separate.Topics(), []Topic{{"test/far:in", s.TopicID("test/far:in"), 3, 24 * time.Hour, 5000}}; !slices.Equal(got, want) {
		t.Errorf("it has seen %v, want %v", got, want)
	}
	if got, want := In(separate.Topics(), 0, 2), []Source{{"test/far:in", 0, 0}, {"test/far:in", 2, 0}}; !slices.Equal(got, want) {
		t.Errorf("partition 0 has %v, want %v", got, want)
	}
	if _, err := kadm.NewClient(farClient).CreateTopics(t.Context(), 1, 1, nil, "late"); err != nil {
		t.Fatal(err)
	}
	if err := separate.Look(t.Context()); err != nil || len(separate.Topics()) != 2 {
		t.Errorf("%v, %v", separate.Topics(), err)
	}
}

// Take-overs look at the sizes beside the loop.
func TestSizesOnlyGrow(t *testing.T) {
	var s sizes
	s.seen("in", 50)
	if before, grown := s.seen("in", 3); before != 50 || grown || s.of("in") != 50 {
		t.Errorf("%d, %v, %d", before, grown, s.of("in"))
	}
}
