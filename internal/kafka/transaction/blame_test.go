package transaction

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// With the first protocol all records fail because one topic may not be written. Sent apart, the first to fail is of that one.
func TestATopicThatMayNotBeWrittenIsFoundWhenTopicsAreSentApart(t *testing.T) {
	virtual.Test(t, testATopicThatMayNotBeWrittenIsFoundWhenTopicsAreSentApart)
}

func testATopicThatMayNotBeWrittenIsFoundWhenTopicsAreSentApart(t *testing.T) {
	b, err := virtual.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "a", "b", "denied", "c"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Close)
	b.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.AddPartitionsToTxn}, Topic: "denied", Err: kerr.TopicAuthorizationFailed, Count: -1})
	topics := &Topics{
		BatchBytes: func(string) int32 { return batchBytes }, RequestBytes: func() int32 { return 10 << 20 },
		Codec: func() kgo.CompressionCodecType { return kgo.CodecNone },
	}
	settings := at(t, b.ListenAddrs()...)
	s, err := OpenSender(t.Context(), Config{ID: "app-w-0", Group: "app", Version: 1, Timeout: 10 * time.Second, Kafka: settings, Finisher: finisher(t, settings)}, topics)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	for try := range 4 {
		apart := try > 0
		if apart && topics.SendApart() != (try == 1) {
			t.Error("it is not told whether topics were sent apart already")
		}
		results, err := s.Begin(t.Context(), false, "a")
		if err != nil {
			t.Fatal(err)
		}
		for _, topic := range []string{"a", "b", "denied", "c"} {
			if err := s.Send(t.Context(), &kgo.Record{Topic: topic, Value: []byte("r")}); err != nil {
				t.Fatal(err)
			}
		}
		if err := s.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		r, _, err := results.Failed()
		if !errors.Is(err, kerr.TopicAuthorizationFailed) {
			t.Fatalf("the first failure is %v", err)
		}
		// Sent together, the client may by chance be through with the other topics before it meets the denied one.
		if alone := !apart && r.Topic == "denied"; !alone && !results.Elsewhere() {
			t.Fatalf("no record of another topic than %s has failed", r.Topic)
		}
		if apart && r.Topic != "denied" {
			t.Errorf("topic %s is to blame", r.Topic)
		}
		if err := s.Reopen(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

// A record keeps the codec of its egress when it waits for those before it.
func TestARecordThatIsSentApartKeepsItsCodec(t *testing.T) {
	virtual.Test(t, testARecordThatIsSentApartKeepsItsCodec)
}

func testARecordThatIsSentApartKeepsItsCodec(t *testing.T) {
	b, err := virtual.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "a", "b"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Close)
	var codecs atomic.Int32 // a bit for each
	b.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Observe: true, Count: -1, When: func(r kmsg.Request) bool {
		var batch kmsg.RecordBatch
		if err := batch.ReadFrom(r.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records); err != nil {
			t.Error(err)
		}
		codecs.Or(1 << (batch.Attributes & 7))
		return true
	}})
	s := openSender(t, at(t, b.ListenAddrs()...))
	s.topics.SendApart()
	s.topics.OwnCodec = func(*kgo.Record) (kgo.CompressionCodecType, bool) { return kgo.CodecGzip, true }
	if _, err := s.Begin(t.Context(), false, "a"); err != nil {
		t.Fatal(err)
	}
	for _, topic := range []string{"a", "b"} {
		r := &kgo.Record{Topic: topic, Value: []byte(strings.Repeat("r", 1000))}
		if err := s.Send(t.Context(), r); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := codecs.Load(); got != 1<<kgo.CodecGzip {
		t.Errorf("the codecs are %b", got)
	}
}
