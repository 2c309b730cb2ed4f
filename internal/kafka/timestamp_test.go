package kafka

import (
	"context"
	"encoding/binary"
	"hash/crc32"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// Producers write what they like: here milliseconds, seconds, microseconds, and the time that Go has for none.
func TestARecordHasTheTimestampThatItsProducerWrote(t *testing.T) {
	virtual.Test(t, testARecordHasTheTimestampThatItsProducerWrote)
}

func testARecordHasTheTimestampThatItsProducerWrote(t *testing.T) {
	cluster := kfake.MustCluster(kfake.ListenFn(memnet.Listen), kfake.NumBrokers(1), kfake.SeedTopics(1, "ts"))
	defer cluster.Close()
	s, err := NewSettings(cluster.ListenAddrs(), nil)
	if err != nil {
		t.Fatal(err)
	}
	client, err := s.With(virtual.ClientOptions()...).Open(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"ts": {0: kgo.NewOffset().AtStart()}}))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	now := time.Now().UnixMilli()
	stamps := []int64{-1, 0, 1, now, now / 1000, now * 1000, -62135596800000, 9223372036854, 9223372036855, 1<<57 - 1, -1 << 57}
	for _, stamp := range stamps {
		produceAt(t, client, cluster.TopicInfo("ts").TopicID, stamp)
	}
	for read := 0; read < len(stamps); {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if got := r.Timestamp.UnixMilli(); got != stamps[read] {
				t.Errorf("the timestamp %d is read as %d", stamps[read], got)
			}
			read++
		})
	}
}

// produceAt writes a record by hand: the client cannot write every timestamp.
func produceAt(t *testing.T, client *kgo.Client, topic [16]byte, stamp int64) {
	t.Helper()
	record := kmsg.Record{Value: []byte("v")}
	record.Length = int32(len(record.AppendTo(nil)) - 1) // without the byte of the length itself, which is 0
	batch := kmsg.RecordBatch{PartitionLeaderEpoch: -1, Magic: 2, FirstTimestamp: stamp, MaxTimestamp: stamp, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
		NumRecords: 1, Records: record.AppendTo(nil)}
	encoded := batch.AppendTo(nil)
	const lengthEnds, checked = 12, 21 // the checksum begins behind itself
	binary.BigEndian.PutUint32(encoded[8:], uint32(len(encoded)-lengthEnds))
	binary.BigEndian.PutUint32(encoded[17:], crc32.Checksum(encoded[checked:], crc32.MakeTable(crc32.Castagnoli)))
	on := kmsg.NewProduceRequestTopicPartition()
	on.Records = encoded
	to := kmsg.NewProduceRequestTopic()
	to.Topic, to.TopicID, to.Partitions = "ts", topic, append(to.Partitions, on)
	request := kmsg.NewPtrProduceRequest()
	request.Acks, request.TimeoutMillis, request.Topics = -1, 5000, append(request.Topics, to)
	answer, err := request.RequestWith(t.Context(), client)
	if err == nil {
		err = kerr.ErrorForCode(answer.Topics[0].Partitions[0].ErrorCode)
	}
	if err != nil {
		t.Fatalf("write a record with the timestamp %d: %v", stamp, err)
	}
}

func BenchmarkTimestamps(b *testing.B) {
	r := &kgo.Record{Timestamp: time.UnixMilli(1_767_000_000_123)}
	for b.Loop() {
		timestamps{}.OnFetchRecordBuffered(r)
	}
}
