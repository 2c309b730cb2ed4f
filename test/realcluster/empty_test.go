package realcluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/test/harness/proxy"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// onBoth runs a test on the development broker and on Kafka, with a topic of that name.
func onBoth(t *testing.T, topic string, test func(t *testing.T, p *proxy.Proxy, c *cluster.Client)) {
	t.Run("development broker", func(t *testing.T) {
		t.Parallel()
		b, err := broker.Start(broker.Config{})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(b.Close)
		p, c := ended(t, b.Addr(), topic)
		test(t, p, c)
	})
	t.Run("Kafka", func(t *testing.T) {
		t.Parallel()
		b, err := kafka4()
		if err != nil {
			t.Fatal(err)
		}
		p, c := ended(t, b.Addr(), topic)
		test(t, p, c)
	})
}

// ended gives a client behind a proxy to a partition that has two committed records, their marker, two aborted ones, and the marker
// of these.
func ended(t *testing.T, address, topic string) (*proxy.Proxy, *cluster.Client) {
	t.Helper()
	producer, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.TransactionalID(topic))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	if _, err := kadm.NewClient(producer).CreateTopic(t.Context(), 1, 1, nil, topic); err != nil {
		t.Fatal(err)
	}
	for _, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort} {
		if err := producer.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: topic}, &kgo.Record{Topic: topic}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if err := producer.EndTransaction(t.Context(), end); err != nil {
			t.Fatal(err)
		}
	}
	// Kafka answers EndTxn before it writes the marker.
	wait.Until(t, "the marker of the aborted transaction", func() bool {
		stable, err := kadm.NewClient(producer).ListCommittedOffsets(t.Context(), topic)
		return err == nil && stable[topic][0].Offset == 6
	})
	p := proxy.Start(t, address)
	client, err := kgo.NewClient(kgo.SeedBrokers(p.Addr()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return p, cluster.New(client)
}

func TestARangeIsEmptyWithoutCommittedRecordsAndMarkers(t *testing.T) {
	t.Parallel()
	const topic = "ranges"
	onBoth(t, topic, func(t *testing.T, p *proxy.Proxy, c *cluster.Client) {
		for _, quota := range []time.Duration{0, 100 * time.Millisecond} {
			p.Deliver(kmsg.Fetch, proxy.Delivery{Quota: quota})
			for offsets, want := range map[[2]int64]bool{{0, 0}: false, {1, 4}: false, {2, 2}: false, {3, 3}: true, {3, 4}: true, {4, 4}: true, {3, 5}: false} {
				if empty, err := c.Empty(t.Context(), topic, 0, offsets[0], offsets[1]); err != nil || empty != want {
					t.Errorf("offsets %v, quota %v: %v, %v", offsets, quota, empty, err)
				}
			}
		}
		if empty, err := c.Empty(t.Context(), topic, 0, 6, 7); err == nil {
			t.Errorf("offsets that there are not yet: %v", empty)
		}
	})
}

// A client above its quota gets an answer without the topic that it has asked for.
func TestAPartIsReadAboveTheQuota(t *testing.T) {
	t.Parallel()
	const topic = "above-quota"
	onBoth(t, topic, func(t *testing.T, p *proxy.Proxy, c *cluster.Client) {
		p.Deliver(kmsg.Fetch, proxy.Delivery{Quota: 100 * time.Millisecond})
		part, err := c.Read(t.Context(), topic, 0, 0, 1<<20)
		if err != nil || fmt.Sprint(len(part.Records), " ", part.Next) != "2 6" {
			t.Errorf("%+v, %v", part, err)
		}
	})
}
