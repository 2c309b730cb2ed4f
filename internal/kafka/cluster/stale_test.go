package cluster

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func clusterOf(t *testing.T, size int) *kfake.Cluster {
	t.Helper()
	brokers, err := virtual.NewCluster(kfake.NumBrokers(size), kfake.SeedTopics(1, "log"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(brokers.Close)
	return brokers
}

func TestTheEndOfAStaleLeaderIsNotBelieved(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		brokers := clusterOf(t, 1)
		stale := virtual.NewStaleBroker(t, brokers, "log")
		stale.Depose()
		if err := manualClient(t, brokers.ListenAddrs()[0]).ProduceSync(t.Context(), &kgo.Record{Topic: "log"}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		client := manualClient(t, stale.Addr)
		stale.Everywhere.Store(true)
		if end, err := New(client).End(t.Context(), "log", 0); err == nil || !strings.Contains(err.Error(), "broker 0 knows a newer epoch") {
			t.Errorf("the log ends at %d (%v)", end, err)
		}
		stale.Everywhere.Store(false)
		if ends, err := NewAdmin(client).ListCommittedOffsets(t.Context(), "log"); err != nil || ends["log"][0].Offset != 1 {
			t.Errorf("the log ends at %v (%v)", ends, err)
		}
	})
}

func TestALeaderThatIsOlderThanThePositionProvesNoCut(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		brokers := clusterOf(t, 1)
		client := New(manualClient(t, brokers.ListenAddrs()[0]))
		positions := map[int32]Position{0: {TopicID: brokers.TopicInfo("log").TopicID, Offset: 5, Epoch: 1}}
		if logs, err := client.Truncations(t.Context(), "log", positions); err == nil || !strings.Contains(err.Error(), "has seen epoch 1") {
			t.Errorf("before the election: %+v, %v", logs, err)
		}
		brokers.ShufflePartitionLeaders()
		if logs, err := client.Truncations(t.Context(), "log", positions); err != nil || !logs[0].Cut {
			t.Errorf("after the election: %+v, %v", logs, err)
		}
	})
}

func TestALeaderNeedsOneOfTwoFollowers(t *testing.T) {
	t.Parallel()
	for name, reached := range map[string]int32{"one follower answers": 1, "no follower answers": 0} {
		virtual.Subtest(t, name, func(t *testing.T) {
			brokers := clusterOf(t, 3)
			if err := brokers.MoveTopicPartition("log", 0, 0); err != nil {
				t.Fatal(err)
			}
			brokers.ControlKey(kmsg.ListOffsets.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
				brokers.KeepControl()
				return nil, errors.New("not reached"), brokers.CurrentNode() > reached
			})
			if _, err := New(manualClient(t, brokers.ListenAddrs()[0])).End(t.Context(), "log", 0); (err == nil) != (reached > 0) {
				t.Errorf("the error is %v", err)
			}
		})
	}
}

func TestOffsetsDoNotComeFromAStaleCoordinator(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		brokers := clusterOf(t, 1)
		stale := virtual.NewStaleBroker(t, brokers, "log")
		stale.Coordinates.Store(true)
		committed := kadm.Offsets{"log": {0: {Topic: "log", At: 7, LeaderEpoch: -1}}}
		if err := kadm.NewClient(manualClient(t, brokers.ListenAddrs()[0])).CommitAllOffsets(t.Context(), "g", committed); err != nil {
			t.Fatal(err)
		}
		client := New(manualClient(t, stale.Addr))
		if texts, err := client.OffsetMetadata(t.Context(), "g"); len(texts) > 0 || err != nil {
			t.Fatalf("the client has not begun with the stale coordinator: %v, %v", texts, err)
		}
		if offsets, err := client.GroupOffsets(t.Context(), "g"); err != nil || offsets[module.TopicPartition{Topic: "log"}] != 7 {
			t.Errorf("the offsets are %v (%v)", offsets, err)
		}
	})
}
