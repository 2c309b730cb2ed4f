package kafka

import (
	"crypto/rand"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// spread is a cluster in which broker n leads partition n of the topics "full" and "idle".
type spread struct {
	*kfake.Cluster
	t       *testing.T
	brokers int32
	budget  *FetchBudget
}

const spreadBatchBytes = 32 << 10

func newSpread(t *testing.T, brokers int32, budget int) *spread {
	cluster := kfake.MustCluster(kfake.ListenFn(memnet.Listen), kfake.NumBrokers(int(brokers)), kfake.SeedTopics(brokers, "full", "idle"))
	t.Cleanup(cluster.Close)
	for n := range brokers {
		for _, topic := range []string{"full", "idle"} {
			if err := cluster.MoveTopicPartition(topic, n, n); err != nil {
				t.Fatal(err)
			}
		}
	}
	return &spread{cluster, t, brokers, newFetchBudget(budget)}
}

func (s *spread) open(opts ...kgo.Opt) *kgo.Client {
	client, err := Settings{brokers: s.ListenAddrs()}.With(kgo.Dialer(memnet.Dial), kgo.WithContext(WithFetchBudget(s.t.Context(), s.budget))).Open(opts...)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(client.Close)
	return client
}

// fill writes a value n times to each of the first partitions of "full".
func (s *spread) fill(partitions int32, n int, value []byte, codec kgo.CompressionCodec) {
	var records []*kgo.Record
	for i := range int32(n) * partitions {
		records = append(records, &kgo.Record{Topic: "full", Partition: i % partitions, Value: value})
	}
	client := s.open(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(codec), kgo.ProducerBatchMaxBytes(spreadBatchBytes))
	if err := client.ProduceSync(s.t.Context(), records...).FirstErr(); err != nil {
		s.t.Fatal(err)
	}
}

// reader asks for as much as a restore.
func (s *spread) reader(topic string, opts ...kgo.Opt) *kgo.Client {
	start := map[int32]kgo.Offset{}
	for n := range s.brokers {
		start[n] = kgo.NewOffset().At(0)
	}
	return s.open(append(opts, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: start}), kgo.FetchMaxBytes(16<<20), kgo.FetchMaxPartitionBytes(8<<20))...)
}

// take polls what a client holds, and checks it against the next offset of each partition.
func (s *spread) take(client *kgo.Client, next []int64) int {
	if client.BufferedFetchRecords() == 0 {
		return 0
	}
	records := client.PollFetches(s.t.Context()).Records()
	for _, r := range records {
		if r.Offset != next[r.Partition] {
			s.t.Fatalf("partition %d has offset %d instead of %d", r.Partition, r.Offset, next[r.Partition])
		}
		next[r.Partition]++
	}
	return len(records)
}

func TestFetchedRecordsDoNotGrowWithBrokersAndReaders(t *testing.T) {
	const budget, size, records = 4 << 20, 30_000, 960
	for _, c := range []struct {
		brokers int32
		readers int
		codec   kgo.CompressionCodec
	}{{1, 1, kgo.SnappyCompression()}, {8, 1, kgo.SnappyCompression()}, {24, 1, kgo.SnappyCompression()}, {8, 1, kgo.NoCompression()}, {4, 6, kgo.SnappyCompression()}} {
		virtual.Subtest(t, fmt.Sprint(c), func(t *testing.T) {
			s := newSpread(t, c.brokers, budget)
			s.fill(c.brokers, records/int(c.brokers), make([]byte, size), c.codec)
			next := map[*kgo.Client][]int64{}
			for range c.readers {
				next[s.reader("full")] = make([]int64, c.brokers)
			}
			// The first responses come before it is known who else has a backlog.
			for left, most := records*c.readers, 4*budget; left > 0; most = 2 * budget {
				time.Sleep(10 * time.Millisecond) // all brokers answer
				held := 0
				for client := range next {
					held += int(client.BufferedFetchBytes())
				}
				if used := s.budget.Used(); held > most || used < held {
					t.Fatalf("the clients hold %d bytes, and a budget of %d counts %d", held, budget, used)
				}
				for client, offsets := range next {
					left -= s.take(client, offsets)
				}
			}
		})
	}
}

func TestIdleAndSilentBrokersHoldUpNoFetch(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const records, wait = 100, 5 * time.Second
		s := newSpread(t, 8, 4<<20)
		s.fill(1, records, make([]byte, 30_000), kgo.NoCompression())
		s.ControlKey(kmsg.Fetch.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
			s.KeepControl()
			return nil, nil, s.CurrentNode() >= 4 // no answer
		})
		client, began := s.reader("full", kgo.FetchMaxWait(wait)), time.Now()
		for read := 0; read < records; {
			read += client.PollFetches(t.Context()).NumRecords()
		}
		if took := time.Since(began); took >= wait {
			t.Errorf("the backlog of one broker took %v", took)
		}
	})
}

func TestIdleAndClosedReadersLeaveTheBudgetToABacklog(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const budget = 4 << 20
		s, value := newSpread(t, 1, budget), make([]byte, 30_000)
		rand.Read(value)
		s.fill(1, 100, value, kgo.SnappyCompression())
		s.reader("idle")
		first, second := s.reader("full"), s.reader("full")
		asks := func(want int32) {
			t.Helper()
			time.Sleep(fetchWait / 2)
			s.budget.mu.Lock()
			defer s.budget.mu.Unlock()
			if got := first.OptValue(kgo.FetchMaxBytes); got != want {
				t.Errorf("the reader asks for %d bytes, want %d", got, want)
			}
		}
		asks(budget / fullFetchFactor / 2)
		second.Close()
		asks(budget / fullFetchFactor)
		s.budget.SetLargestFetch(1000)
		asks(1000)
	})
}
