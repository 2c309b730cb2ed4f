package reading

import (
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// inlineLoop is as much of a loop as one reader needs. It runs what is posted at once.
type inlineLoop struct {
	Loop
	spawned sync.WaitGroup
	retaken chan struct{}
}

func (l *inlineLoop) Post(f func())  { f() }
func (l *inlineLoop) Spawn(f func()) { l.spawned.Go(f) }
func (l *inlineLoop) Retake()        { close(l.retaken) }

// setBackLab is a reader of one partition with ten records. Its budget is so small that each record is a batch.
type setBackLab struct {
	*Readers
	cluster *kfake.Cluster
	loop    *inlineLoop
	feed    *Feed
}

func newSetBackLab(t *testing.T) *setBackLab {
	t.Helper()
	cluster, err := virtual.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "in"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	settings, err := kafka.NewSettings(cluster.ListenAddrs(), nil)
	if err != nil {
		t.Fatal(err)
	}
	settings = settings.With(virtual.ClientOptions()...)
	producer, err := settings.Open()
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	for range 10 {
		if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "in"}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	l := &setBackLab{cluster: cluster, loop: &inlineLoop{retaken: make(chan struct{})}}
	t.Cleanup(l.loop.spawned.Wait)
	m := &module.Module{}
	m.Application.Limits.ReadBudgetBytes = pollShare
	l.Readers = New(t.Context(), Config{
		Module: m, Log: slog.New(slog.DiscardHandler), Loop: l.loop,
		Invalid: prometheus.NewCounterVec(prometheus.CounterOpts{}, []string{"topic", "reason", "handling"}),
	})
	l.feed = &Feed{Source: task.NewSource("in", 0, [16]byte{}, state.Progress{}), invalid: module.InvalidHandling{Type: module.InvalidSkip}}
	same := func(topic string) string { return topic }
	l.open(&Cluster{Settings: settings, SourceName: same, TopicName: same}, map[module.TopicPartition]*Feed{{Topic: "in"}: l.feed}, ofMailbox)
	return l
}

// setBackDuringElection pauses the source in the middle of a poll, while the client still asks a new leader where the old leader's epoch ends.
// The leader answers with epochEnd after the reader has set the source back. The result is the offset behind the delivered records.
func (l *setBackLab) setBackDuringElection(t *testing.T, epochEnd int64) (next int64) {
	t.Helper()
	wait.Until(t, "the reader waits for the loop", func() bool { return len(l.batches) == cap(l.batches) })
	electing := l.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.OffsetForLeaderEpoch}, Err: kerr.NotLeaderForPartition, Count: -1})
	if err := l.cluster.MoveTopicPartition("in", 0, 0); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the client asks the new leader", func() bool { return electing.Hits() > 0 })
	l.feed.pause(true)
	for range cap(l.batches) + 1 { // the reader holds one more batch
		next = wait.Receive(t, "a batch", l.batches).End
	}
	time.Sleep(time.Second) // the virtual clock goes on only when the reader has ended its poll
	l.cluster.ControlKey(kmsg.OffsetForLeaderEpoch.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		l.cluster.KeepControl()
		response := r.ResponseKind().(*kmsg.OffsetForLeaderEpochResponse)
		response.Topics = []kmsg.OffsetForLeaderEpochResponseTopic{{Topic: "in", Partitions: []kmsg.OffsetForLeaderEpochResponseTopicPartition{{EndOffset: epochEnd}}}}
		return response, nil, true
	})
	l.feed.pause(false)
	return next
}

// showNewEpochFrom lets the fetches that check a cut find batches of leader epoch 1 from an offset on.
func (l *setBackLab) showNewEpochFrom(offset int64) {
	l.cluster.ControlKey(kmsg.Fetch.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		l.cluster.KeepControl()
		asked := r.(*kmsg.FetchRequest)
		if asked.IsolationLevel != 0 || len(asked.Topics) == 0 || asked.Topics[0].Partitions[0].FetchOffset < offset {
			return nil, nil, false
		}
		batch := kmsg.RecordBatch{FirstOffset: asked.Topics[0].Partitions[0].FetchOffset, Length: 49, PartitionLeaderEpoch: 1, Magic: 2}
		response := r.ResponseKind().(*kmsg.FetchResponse)
		response.Topics = []kmsg.FetchResponseTopic{{Partitions: []kmsg.FetchResponseTopicPartition{{RecordBatches: batch.AppendTo(nil)}}}}
		return response, nil, true
	})
}

func TestASourceGoesOnIfTheLogContradictsTheEndOfAnEpoch(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newSetBackLab(t)
		next := l.setBackDuringElection(t, 1)
		if got := wait.Receive(t, "a batch", l.batches).Records[0].Offset; got != next {
			t.Errorf("the reader went on at offset %d, want %d", got, next)
		}
	})
}

// The log was cut off at offset 1 and has grown past the position again, so only the end of the leader epoch shows the cut.
func TestASourceThatIsSetBackDuringAnElectionNoticesACut(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newSetBackLab(t)
		l.showNewEpochFrom(1)
		l.setBackDuringElection(t, 1)
		select {
		case <-l.loop.retaken:
		case b := <-l.batches:
			t.Errorf("the reader went on at offset %d of a log that is new from offset 1", b.Records[0].Offset)
		case <-time.After(wait.Patience):
			t.Error("the reader neither reads nor reports the cut")
		}
	})
}

func TestASourceThatIsSetBackDuringACleanElectionGoesOn(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newSetBackLab(t)
		for next := l.setBackDuringElection(t, 10); next < 10; next++ {
			if b := wait.Receive(t, "a batch", l.batches); b.Records[0].Offset != next {
				t.Fatalf("the reader went on at offset %d, want %d", b.Records[0].Offset, next)
			}
		}
	})
}
