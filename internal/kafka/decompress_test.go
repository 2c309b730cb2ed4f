package kafka

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// All records fit into one fetch, as they are compressed. Partitions 0 and 2 have more than a fetch may become.
func TestAFetchIsLimitedAsDecompressed(t *testing.T) {
	virtual.Test(t, testAFetchIsLimitedAsDecompressed)
}

func testAFetchIsLimitedAsDecompressed(t *testing.T) {
	const size = 900_000
	counts := []int{120, 2, 120, 1}
	cluster := kfake.MustCluster(kfake.ListenFn(memnet.Listen), kfake.NumBrokers(1), kfake.SeedTopics(int32(len(counts)), "zeros"))
	defer cluster.Close()
	s, err := NewSettings(cluster.ListenAddrs(), nil)
	if err != nil {
		t.Fatal(err)
	}
	// virtual.ClientOptions would replace the decompressor.
	client, err := s.Open(kgo.Dialer(memnet.Dial), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.Lz4Compression()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	var records []*kgo.Record
	value := make([]byte, size)
	for partition, n := range counts {
		for range n {
			records = append(records, &kgo.Record{Topic: "zeros", Partition: int32(partition), Value: value})
		}
	}
	if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	client.AddConsumeTopics("zeros")
	next := make([]int64, len(counts))
	for left := len(records); left > 0; {
		fetches := client.PollFetches(t.Context())
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		if got, most := fetches.NumRecords()*size, fullFetchBytes+len(counts)*(leastPartitionBytes+2*size); got > most {
			t.Fatalf("a fetch has become %d bytes, the limit is %d", got, most)
		}
		for _, r := range fetches.Records() {
			if r.Offset != next[r.Partition] {
				t.Fatalf("partition %d has offset %d instead of %d", r.Partition, r.Offset, next[r.Partition])
			}
			next[r.Partition]++
			left--
		}
	}

	request := kmsg.NewPtrFetchRequest()
	asked := kmsg.NewFetchRequestTopicPartition()
	asked.PartitionMaxBytes = 1 << 20
	request.Topics = []kmsg.FetchRequestTopic{{Topic: "zeros", TopicID: cluster.TopicInfo("zeros").TopicID, Partitions: []kmsg.FetchRequestTopicPartition{asked}}}
	response, err := request.RequestWith(t.Context(), client.Broker(0))
	if err != nil {
		t.Fatal(err)
	}
	read, end := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{}, &response.Topics[0].Partitions[0], PartitionDecompressor(), nil)
	if want := fullFetchBytes/size + 1; read.Err != nil || len(read.Records) != want || end != int64(want) {
		t.Errorf("one partition gives %d records up to offset %d, want %d: %v", len(read.Records), end, want, read.Err)
	}
}

// The client is played here: the only batch of partition 0 fills each fetch, and partition 1 follows it.
func TestAPartitionBehindALargeBatchIsNotShutOut(t *testing.T) {
	l, refused := newFetchLimit(), 0
	for range 2 {
		l.OnBrokerRead(kgo.BrokerMetadata{}, kmsg.Fetch.Int16(), 1000, 0, 0, nil)
		l.OnFetchBatchRead(kgo.BrokerMetadata{}, "t", 0, kgo.FetchBatchMetrics{CompressionType: 4, NumRecords: 1, UncompressedBytes: fullFetchBytes})
		if _, err := l.Decompress(nil, kgo.CodecNone); errors.Is(err, ErrFetchFull) {
			refused++
		}
	}
	if refused != 1 {
		t.Errorf("partition 1 is refused in %d of 2 fetches", refused)
	}
}

func TestOnlyARealFailureIsFollowedByAPause(t *testing.T) {
	client, err := Settings{brokers: []string{"unused:1"}}.Open(kgo.Dialer(memnet.Dial))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	backoff, l := client.OptValue(kgo.RetryBackoffFn).(func(int) time.Duration), client.OptValue(kgo.WithDecompressor).(*fetchLimit)
	l.refuseNext.Store(true)
	if _, err := l.Decompress(nil, kgo.CodecLz4); !errors.Is(err, ErrFetchFull) || backoff(7) != 0 {
		t.Errorf("the client pauses after a batch that is left for the next fetch: %v", err)
	}
	for failures, want := range map[int]time.Duration{0: 250 * time.Millisecond, 1: 250 * time.Millisecond, 3: time.Second, 100: 5 * time.Second} {
		if got := backoff(failures); got < want*4/5 || got > want*6/5 {
			t.Errorf("the pause after %d failures is %v, want about %v", failures, got, want)
		}
	}
}
