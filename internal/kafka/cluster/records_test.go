package cluster

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// A new broker with an old inter.broker.protocol.version takes requests with topic ids and tells none.
func TestATopicIsReadWhereTheBrokersHideItsID(t *testing.T) {
	virtual.Test(t, testATopicIsReadWhereTheBrokersHideItsID)
}

func testATopicIsReadWhereTheBrokersHideItsID(t *testing.T) {
	versions := kversion.FromString("v3.9")
	versions.SetMaxKeyVersion(kmsg.Metadata.Int16(), 9)
	c, err := virtual.NewCluster(kfake.NumBrokers(1), kfake.MaxVersions(versions), kfake.SeedTopics(1, "changelog"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	client, err := virtual.NewClient(kgo.SeedBrokers(c.ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "changelog", Value: []byte("x")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	part, err := New(client).Read(t.Context(), "changelog", 0, 0, 1000)
	if err != nil || len(part.Records) != 1 {
		t.Errorf("%d records, %v", len(part.Records), err)
	}
}

// A partition whose brokers are down is no missing one, and its error says so.
func TestAReadNamesAMissingLeader(t *testing.T) { virtual.Test(t, testAReadNamesAMissingLeader) }

func testAReadNamesAMissingLeader(t *testing.T) {
	c, err := virtual.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "changelog"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	client, err := virtual.NewClient(kgo.SeedBrokers(c.ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Metadata}, Topic: "changelog", Partitions: []int32{0}, Err: kerr.LeaderNotAvailable, Count: -1})
	if _, err := New(client).Read(t.Context(), "changelog", 0, 0, 1000); !errors.Is(err, kerr.LeaderNotAvailable) {
		t.Error(err)
	}
}
