package transaction

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// batchBytes is what the topics of these tests take.
const batchBytes = 4096

func plainTopics() *Topics {
	return &Topics{
		BatchBytes:   func(string) int32 { return batchBytes },
		RequestBytes: func() int32 { return 10 << 20 },
		Codec:        func() kgo.CompressionCodecType { return kgo.CodecNone },
		LargeCodec:   func(*kgo.Record) kgo.CompressionCodecType { return kgo.CodecGzip },
	}
}

func openSender(t *testing.T, settings kafka.Settings) *Sender {
	t.Helper()
	s, err := OpenSender(t.Context(), Config{ID: "app-w-0", Group: "app", Version: 2, Timeout: 10 * time.Second, Kafka: settings, Finisher: finisher(t, settings)}, plainTopics())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

// narrow is a broker with topic out, which takes batches of batchBytes.
func narrow(t *testing.T) kafka.Settings {
	t.Helper()
	b, err := broker.Start(broker.Config{Listen: memnet.Listen, Topics: []broker.Topic{
		{Name: "out", Partitions: 1, Configs: map[string]string{"max.message.bytes": fmt.Sprint(batchBytes)}}}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Close)
	return at(t, b.Addr())
}

// A record that fits its topic only compressed goes between many small ones, and none of their batches is refused.
func TestRecordsOfAllSizesGoThroughOneTransaction(t *testing.T) {
	virtual.Test(t, testRecordsOfAllSizesGoThroughOneTransaction)
}

func testRecordsOfAllSizesGoThroughOneTransaction(t *testing.T) {
	settings := narrow(t)
	s, reader := openSender(t, settings), readCommitted(t, settings)
	large, small := bytes.Repeat([]byte("x"), 10*batchBytes), bytes.Repeat([]byte("y"), 100)
	var sent []*kgo.Record
	for i := range 300 {
		r := &kgo.Record{Topic: "out", Value: small}
		if i%100 == 50 {
			r.Value = large
		}
		sent = append(sent, r)
	}
	if FitsBatch(sent[50], s.BatchBytes("out")) || !FitsBatch(sent[0], s.BatchBytes("out")) {
		t.Fatal("the large record fits, or the small one does not")
	}
	for _, hasLarge := range []bool{true, false} { // the second one goes through the wide client of the first
		results, err := s.Begin(t.Context(), hasLarge, "out")
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range sent {
			if !hasLarge && len(r.Value) > batchBytes {
				continue
			}
			if err := s.Send(t.Context(), &kgo.Record{Topic: r.Topic, Value: r.Value}); err != nil {
				t.Fatal(err)
			}
		}
		if err := s.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		if r, _, err := results.Failed(); err != nil {
			t.Fatalf("a record of %d bytes was refused: %v", len(r.Value), err)
		}
		if err := s.End(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	for i, r := range sent {
		if got := next(t, reader); got != string(r.Value) {
			t.Fatalf("record %d has %d bytes, want %d", i, len(got), len(r.Value))
		}
	}
}

// Of records that were refused together nobody knows which one the broker refuses; sent one by one, only that one fails.
func TestARecordThatIsRefusedIsFoundWhenTheyAreSentOneByOne(t *testing.T) {
	virtual.Test(t, testARecordThatIsRefusedIsFoundWhenTheyAreSentOneByOne)
}

func testARecordThatIsRefusedIsFoundWhenTheyAreSentOneByOne(t *testing.T) {
	s := openSender(t, narrow(t))
	incompressible := make([]byte, 2*batchBytes)
	for i := range incompressible {
		incompressible[i] = byte(i * i >> 3)
	}
	s.topics.LargeCodec = func(*kgo.Record) kgo.CompressionCodecType { return kgo.CodecNone }
	s.topics.SendOneByOne("out")
	results, err := s.Begin(t.Context(), true, "out")
	if err != nil {
		t.Fatal(err)
	}
	for _, value := range [][]byte{[]byte("first"), incompressible, []byte("last")} {
		if err := s.Send(t.Context(), &kgo.Record{Topic: "out", Value: value}); err != nil {
			t.Fatal(err)
		}
	}
	r, alongside, err := results.Failed()
	if !errors.Is(err, kerr.MessageTooLarge) || alongside != 0 || len(r.Value) != len(incompressible) {
		t.Errorf("%d others were refused with a record: %v", alongside, err)
	}
}

// The end of a transaction was not acknowledged. Its offsets tell whether it was committed, and a late request for its end
// changes nothing any more.
func TestTheOffsetsTellTheOutcomeOfATransaction(t *testing.T) {
	for name, ended := range map[string]bool{"committed": true, "not committed": false} {
		virtual.Subtest(t, name, func(t *testing.T) {
			settings := start(t, "")
			s := openSender(t, settings)
			ids := topicIDs(t, s.producer)
			asking, err := settings.Open()
			if err != nil {
				t.Fatal(err)
			}
			defer asking.Close()
			group := &cluster.Group{Cluster: cluster.New(asking), Name: "app", TopicIDs: cluster.NewTopicIDs(ids)}
			offsets := []Offset{{Topic: "in", TopicID: ids["in"], Offset: 7}}
			for _, id := range []string{"w/n/1", "w/n/2"} {
				if _, err := s.Begin(t.Context(), false, "out"); err != nil {
					t.Fatal(err)
				}
				err := errors.Join(s.Send(t.Context(), &kgo.Record{Topic: "out"}), s.Flush(t.Context()), s.CommitOffsets(t.Context(), as(Member{Generation: -1}), id, offsets))
				if id == "w/n/1" || ended {
					err = errors.Join(err, s.End(t.Context()))
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			doubtful := s.producer
			committed, err := s.Outcome(t.Context(), group, "w/n/2", []module.TopicPartition{{Topic: "in"}})
			if err != nil || committed != ended {
				t.Errorf("committed %v, %v", committed, err)
			}
			if err := doubtful.End(t.Context()); !ended && err == nil {
				t.Error("a late request ends the transaction")
			}
		})
	}
}

// A group whose offsets are held by a transaction that never ends tells no outcome. The sender does not wait for it.
func TestAnOutcomeThatTheGroupNeverTells(t *testing.T) {
	virtual.Test(t, testAnOutcomeThatTheGroupNeverTells)
}

func testAnOutcomeThatTheGroupNeverTells(t *testing.T) {
	settings := start(t, "")
	holder := open(t, Config{ID: "gone", Version: 2, Kafka: settings})
	ids := topicIDs(t, holder)
	hold := func() error {
		return holder.CommitOffsets(t.Context(), as(Member{Generation: -1}), "gone/n/1", []Offset{{Topic: "in", TopicID: ids["in"], Offset: 7}})
	}
	begin(t, holder, "makes the group")
	if err := errors.Join(hold(), holder.End(t.Context())); err != nil {
		t.Fatal(err)
	}
	begin(t, holder, "never ends")
	if err := hold(); err != nil {
		t.Fatal(err)
	}
	s := openSender(t, settings)
	group := &cluster.Group{Cluster: cluster.New(holder.client), Name: "app", TopicIDs: cluster.NewTopicIDs(ids)}
	if committed, err := s.Outcome(t.Context(), group, "w/n/1", []module.TopicPartition{{Topic: "in"}}); committed ||
		!errors.Is(err, ErrOwnership) || !errors.Is(err, ErrOutcomeUnknown) {
		t.Errorf("committed: %v, error %v", committed, err)
	}
}
