package cluster

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// threeEpochs starts a broker whose topic "log" has ten records of each of the leader epochs 0, 1 and 2.
func threeEpochs(t *testing.T) (*kfake.Cluster, *Client) {
	t.Helper()
	brokers, err := virtual.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "log"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(brokers.Close)
	producer := manualClient(t, brokers.ListenAddrs()[0])
	for offset := range 30 {
		if offset == 10 || offset == 20 {
			err = brokers.MoveTopicPartition("log", 0, 0)
		}
		if err := errors.Join(err, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "log"}).FirstErr()); err != nil {
			t.Fatal(err)
		}
	}
	return brokers, New(manualClient(t, brokers.ListenAddrs()[0]))
}

// misanswer gives the next requests of a kind these offsets for answers.
func misanswer(brokers *kfake.Cluster, key kmsg.Key, offsets ...int64) {
	brokers.ControlKey(key.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		offset := offsets[0]
		if offsets = offsets[1:]; len(offsets) > 0 {
			brokers.KeepControl()
		} else {
			brokers.DropControl()
		}
		response := r.ResponseKind()
		switch r := response.(type) {
		case *kmsg.ListOffsetsResponse:
			r.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "log", Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Offset: offset, LeaderEpoch: 2}}}}
		case *kmsg.OffsetForLeaderEpochResponse:
			r.Topics = []kmsg.OffsetForLeaderEpochResponseTopic{{Topic: "log", Partitions: []kmsg.OffsetForLeaderEpochResponseTopicPartition{{EndOffset: offset}}}}
		}
		return response, nil, true
	})
}

// misanswerSearch does that for the next search by time, which asks for the end of the log first.
func misanswerSearch(brokers *kfake.Cluster, offset int64) {
	misanswer(brokers, kmsg.ListOffsets, 30, offset)
}

func TestOneLowAnswerSendsNoPositionBack(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		at      Position
		cut     bool
		newFrom int64
	}{
		"in a past epoch":      {at: Position{Offset: 20, Epoch: 1, Covers: true}},
		"in the current epoch": {at: Position{Offset: 30, Epoch: 2, Covers: true}},
		"without an epoch":     {at: Position{Offset: 25, Epoch: -1}},
		"behind a cut":         {Position{Offset: 25, Epoch: 1, Covers: true}, true, 20},
		"behind the end":       {Position{Offset: 40, Epoch: 1, Covers: true}, true, 20},
	} {
		for _, key := range []kmsg.Key{kmsg.ListOffsets, kmsg.OffsetForLeaderEpoch} {
			virtual.Subtest(t, fmt.Sprint(name, " ", key.Name()), func(t *testing.T) {
				brokers, client := threeEpochs(t)
				for _, offset := range []int64{0, 10, 19} {
					misanswer(brokers, key, offset)
					found, err := client.Truncations(t.Context(), "log", map[int32]Position{0: c.at})
					if got := found[0]; err != nil || got.Cut != c.cut || c.cut && got.NewFrom != c.newFrom {
						t.Errorf("after the answer %d: %+v (%v)", offset, got, err)
					}
				}
			})
		}
	}
}

func TestASearchByTimeThatGivesAnOlderRecordIsNotBelieved(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		brokers, client := threeEpochs(t)
		misanswerSearch(brokers, 0)
		if start, younger, err := client.EpochStart(t.Context(), "log", 0, time.Now().Add(time.Hour)); err == nil {
			t.Errorf("the epoch begins at %d, and younger is %v", start, younger)
		}
	})
}
