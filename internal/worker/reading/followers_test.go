package reading

import (
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/recordsize"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/router"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// lockedLoop runs what is posted only while the test does not play the loop itself.
type lockedLoop struct {
	inlineLoop
	mu sync.Mutex
}

func (l *lockedLoop) Post(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

// clusterWithNearBroker has a topic of two partitions. Broker 0 leads partition 0, and broker 1 sends
// the readers of partition 1 there too.
func clusterWithNearBroker(t *testing.T) kafka.Settings {
	t.Helper()
	cluster, err := virtual.NewCluster(kfake.NumBrokers(2), kfake.SeedTopics(2, "in"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	for p := range int32(2) {
		if err := cluster.MoveTopicPartition("in", p, p); err != nil {
			t.Fatal(err)
		}
	}
	cluster.SetFollowers("in", 1, []int32{0})
	cluster.ControlKey(kmsg.Fetch.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		topics := r.(*kmsg.FetchRequest).Topics
		if cluster.CurrentNode() != 1 || len(topics) == 0 {
			return nil, nil, false
		}
		response := r.ResponseKind().(*kmsg.FetchResponse)
		response.Topics = []kmsg.FetchResponseTopic{{
			Topic: "in", TopicID: topics[0].TopicID, Partitions: []kmsg.FetchResponseTopicPartition{{Partition: 1, PreferredReadReplica: 0}},
		}}
		return response, nil, true
	})
	settings, err := kafka.NewSettings(cluster.ListenAddrs(), nil)
	if err != nil {
		t.Fatal(err)
	}
	return settings.With(virtual.ClientOptions(kgo.Rack("near"))...)
}

func TestAFollowedPartitionIsReadBesideABacklog(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		settings, loop, m := clusterWithNearBroker(t), &lockedLoop{}, &module.Module{}
		t.Cleanup(loop.spawned.Wait)
		producer, err := settings.Open(kgo.RecordPartitioner(kgo.ManualPartitioner()))
		if err != nil {
			t.Fatal(err)
		}
		defer producer.Close()
		target := protocol.Address{Type: protocol.TypeName{Namespace: "t", Name: "f"}, ID: "k"}
		_, message := router.Encode(protocol.Envelope{Target: target, Invocation: protocol.AppendIngressInvocation(nil, "t/m", nil)})
		put := func(partition int32, n int) {
			for range n {
				producer.Produce(t.Context(), &kgo.Record{Topic: "in", Partition: partition, Value: message}, nil)
			}
			if err := producer.Flush(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		m.Application.Limits.ReadBudgetBytes, m.Application.Limits.RecordsPerSource = 1<<30, 1<<30
		sizes := recordsize.New(recordsize.Config{RecordBytes: 1 << 20})
		rs := New(t.Context(), Config{Module: m, Log: slog.New(slog.DiscardHandler), Loop: loop, Partitions: 2, Sizes: sizes})
		feeds, same := map[module.TopicPartition]*Feed{}, func(topic string) string { return topic }
		for p := range int32(2) {
			feeds[module.TopicPartition{Topic: "in", Partition: p}] = mailboxFeed(nil, task.NewSource("in", p, [16]byte{}, state.Progress{}))
		}
		look := func() {
			time.Sleep(2 * time.Second)
			loop.mu.Lock()
			defer loop.mu.Unlock()
			rs.AdaptToBacklogs()
			if len(rs.batches) > 0 {
				if b := <-rs.batches; !b.Dropped() {
					b.Feed.Source.Pass(b.End)
				}
			}
		}
		put(0, 8*RecordsPerPoll)
		rs.open(&Cluster{Settings: settings, SourceName: same, TopicName: same}, feeds, ofMailbox)
		for range 30 {
			look()
			put(0, RecordsPerPoll)
			put(1, 1)
		}
		if feeds[module.TopicPartition{Topic: "in", Partition: 1}].Source.Next() == 0 {
			t.Error("the partition of the follower was not read for a minute")
		}
		for range 3 * backlogEnds {
			look()
		}
		if got := rs.now[0].client.OptValue(kgo.RecheckPreferredReplicaInterval); got != 5*time.Second {
			t.Errorf("after the backlog, the reader stays with a follower for %v", got)
		}
	})
}
