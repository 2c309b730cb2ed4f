package membership

import (
	"errors"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// startBroker starts a broker with a topic, and a client of it.
func startBroker(t *testing.T, topic broker.Topic) (kafka.Settings, *kgo.Client) {
	t.Helper()
	b, err := broker.Start(broker.Config{Listen: memnet.Listen, Topics: []broker.Topic{topic}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Close)
	settings, err := kafka.NewSettings([]string{b.Addr()}, nil)
	if err != nil {
		t.Fatal(err)
	}
	settings = settings.With(virtual.ClientOptions()...)
	client, err := settings.Open()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return settings, client
}

func TestOnlyTransactionsOfDeadWorkersAreAborted(t *testing.T) {
	virtual.Test(t, testOnlyTransactionsOfDeadWorkersAreAborted)
}

func testOnlyTransactionsOfDeadWorkersAreAborted(t *testing.T) {
	settings, client := startBroker(t, broker.Topic{Name: "app-changelog", Partitions: 2})
	self := &Worker{
		Name: "w-1", Group: &cluster.Group{Cluster: cluster.New(client), Name: "app"},
		TransactionTimeout: 10 * time.Second, Log: slog.New(slog.DiscardHandler),
	}
	self.Finisher = transaction.NewFinisher(self.Group.Cluster, settings, "app", self.Log)
	topics := &transaction.Topics{
		BatchBytes: func(string) int32 { return 1 << 20 }, RequestBytes: func() int32 { return 10 << 20 }, Codec: func() kgo.CompressionCodecType { return kgo.CodecNone },
	}
	// The id app-w-1-2 is that of an earlier process of this worker.
	for id, partition := range map[string]int32{"app-w-2-0": 0, "app-w-3-1": 1, "other-w-2-0": 0, self.TransactionalID(0): 0, "app-w-1-2": 0} {
		c := transaction.Config{ID: id, Version: 2, Timeout: 10 * time.Second, Kafka: settings, Finisher: self.Finisher}
		if id != self.TransactionalID(0) {
			c.Finisher = transaction.NewFinisher(self.Group.Cluster, settings, "app", self.Log)
		}
		s, err := transaction.OpenSender(t.Context(), c, topics)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.Close)
		_, err = s.Begin(t.Context(), false, "")
		if err := errors.Join(err, s.Send(t.Context(), &kgo.Record{Topic: "app-changelog", Partition: partition}), s.Flush(t.Context())); err != nil {
			t.Fatal(err)
		}
	}
	if err := self.FenceDead(t.Context(), "app-changelog", []int32{0}); err != nil {
		t.Fatal(err)
	}
	writers, err := self.Group.Cluster.OpenTransactions(t.Context(), nil, "app-changelog", []int32{0, 1})
	var open []string
	for _, w := range writers {
		open = append(open, w.ID)
	}
	slices.Sort(open)
	if want := []string{"app-w-1-0", "app-w-3-1", "other-w-2-0"}; err != nil || !slices.Equal(open, want) {
		t.Errorf("%v are open (%v), want %v", open, err, want)
	}
	for name, want := range map[string]int{"app": 2, "nobody": 0} {
		w := &Worker{Group: &cluster.Group{Cluster: self.Group.Cluster, Name: name}}
		if unfinished, err := w.Unfinished(t.Context()); err != nil || len(unfinished) != want {
			t.Errorf("application %s has the unfinished transactions %v (%v), want %d", name, unfinished, err, want)
		}
	}
}
