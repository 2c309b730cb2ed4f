package kafka

import (
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
)

// Kafka limits a fetch by its compressed bytes, and the client decompresses all of it at once: one megabyte can become gigabytes. But
// when a batch fails to decompress, the client keeps the batches before it and fetches the partition again from there. The decompressors
// of this file fail on purpose when a fetch has brought enough.

const (
	// A fetch is full when it has become fullFetchBytes, or fullFetchFactor times its size if that is more.
	// The factor rises to what the last fetch has grown by. A fetch is full earlier if its share of the FetchBudget is less.
	fullFetchBytes  = 64 << 20
	fullFetchFactor = 8

	// leastPartitionBytes is what each partition may bring in a full fetch, so that none waits for the backlog of another.
	// With a share below fullFetchBytes it is less in proportion.
	leastPartitionBytes = 1 << 20

	// recordBytes is about the size of a kgo.Record.
	recordBytes = 160
)

// ErrFetchFull says that a batch is left for the next fetch. It is retriable, so a client does not give it to the caller of a poll.
var ErrFetchFull error = &kerr.Error{Message: "FETCH_FULL", Code: -1, Retriable: true, Description: "The batch is left for the next fetch."}

// fetchLimit is the decompressor of a client, and its hook. The client does not tell a decompressor whose batch it has, so the hook,
// which follows each batch, decides about the next one. That may turn out to be of another partition, which the client then fetches again.
type fetchLimit struct {
	plain      kgo.Decompressor
	refuseNext atomic.Bool
	refused    atomic.Bool // since the client last asked for a pause

	budget                      *FetchBudget
	client                      *kgo.Client
	seeds                       []string
	maxBytes, maxPartitionBytes int32 // as the client was opened

	// The budget's mutex guards the rest.
	fetches         map[int32]*fetchCount // by broker: each has one fetch at a time
	presumedBrokers int                   // halves with each response, while fetches fills
	share           int                   // bytes that one fetch may become
	expansion       int                   // by which factor a fetch is expected to grow
	backlog         bool
}

// fetchCount is what the latest fetch from a broker has become so far.
type fetchCount struct {
	usedAt    time.Time
	number    int // of fetches from the broker
	size      int // of the response
	full      int // decoded bytes at which it is full
	expansion int // by which factor the fetch before it has grown

	compressed, decoded int // bytes of the batches that were read

	// Of the partition whose batches are being read.
	topic     string
	partition int32
	bytes     int
	surplus   int // batches since the one with which it had enough
}

func newFetchLimit() *fetchLimit {
	return &fetchLimit{plain: kgo.DefaultDecompressor(), budget: NewFetchBudget(), share: fullFetchBytes, fetches: map[int32]*fetchCount{}}
}

// Decompress implements kgo.Decompressor.
func (l *fetchLimit) Decompress(batch []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if l.refuseNext.Swap(false) {
		l.refused.Store(true)
		return nil, ErrFetchFull
	}
	return l.plain.Decompress(batch, codec)
}

// backoff is the client's pause after failures in a row, as long as its default one. But the client also counts it as a failure when a
// partition gives no record before a refused batch, as in an aborted transaction, and that needs no pause.
func (l *fetchLimit) backoff(failures int) time.Duration {
	const least, most = 250 * time.Millisecond, 5 * time.Second
	if l.refused.Swap(false) {
		return 0
	}
	return min(backoff.Jitter(backoff.After(failures, least, 2*most), 0.8, 1.2), most)
}

// latest returns the count of the latest fetch from a broker. The caller holds the budget's mutex.
func (l *fetchLimit) latest(broker int32) *fetchCount {
	f := l.fetches[broker]
	if f == nil {
		f = &fetchCount{usedAt: time.Now()}
		l.fetches[broker] = f
	}
	return f
}

// OnBrokerWrite implements kgo.HookBrokerWrite. A broker needs its share before it answers.
func (l *fetchLimit) OnBrokerWrite(broker kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key != kmsg.Fetch.Int16() {
		return
	}
	l.budget.mu.Lock()
	defer l.budget.mu.Unlock()
	l.latest(broker.NodeID).usedAt = time.Now()
}

// OnBrokerRead implements kgo.HookBrokerRead. It begins the count of a fetch.
func (l *fetchLimit) OnBrokerRead(broker kgo.BrokerMetadata, key int16, bytes int, _, _ time.Duration, _ error) {
	if key != kmsg.Fetch.Int16() {
		return
	}
	l.budget.mu.Lock()
	defer l.budget.mu.Unlock()
	f := l.latest(broker.NodeID)
	expansion := min(f.decoded/max(f.compressed, backlogBytes)+1, mostExpansion)
	*f = fetchCount{usedAt: time.Now(), number: f.number + 1, size: bytes, expansion: expansion}
	l.presumedBrokers /= 2
	l.budget.divide()
	f.full = min(max(fullFetchBytes, max(fullFetchFactor, expansion)*bytes), l.share)
	l.refuseNext.Store(false)
}

// OnFetchBatchRead implements kgo.HookFetchBatchRead.
func (l *fetchLimit) OnFetchBatchRead(broker kgo.BrokerMetadata, topic string, partition int32, batch kgo.FetchBatchMetrics) {
	if batch.NumRecords == 0 {
		return
	}
	l.budget.mu.Lock()
	defer l.budget.mu.Unlock()
	f := l.fetches[broker.NodeID]
	if f == nil {
		return
	}
	if f.topic != topic || f.partition != partition {
		f.topic, f.partition, f.bytes, f.surplus = topic, partition, 0, 0
	}
	bytes := batch.UncompressedBytes + recordBytes*batch.NumRecords
	f.compressed += batch.CompressedBytes
	f.decoded += bytes
	f.bytes += bytes
	if batch.CompressionType == 0 || f.decoded < f.full || f.bytes < min(f.full, fullFetchBytes)/(fullFetchBytes/leastPartitionBytes) {
		return
	}
	// Every other fetch allows one batch more. Otherwise a partition that always ends with this batch would shut out the next one.
	if f.surplus >= f.number%2 {
		l.refuseNext.Store(true)
	}
	f.surplus++
}

// PartitionDecompressor gives a decompressor for one call of kgo.ProcessFetchPartition. It fails with ErrFetchFull once it has
// decompressed as much as a fetch may bring.
func PartitionDecompressor() kgo.Decompressor {
	return &partitionLimit{plain: kgo.DefaultDecompressor(), room: fullFetchBytes}
}

type partitionLimit struct {
	plain kgo.Decompressor
	room  int
}

// Decompress implements kgo.Decompressor.
func (l *partitionLimit) Decompress(batch []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if l.room <= 0 {
		return nil, ErrFetchFull
	}
	records, err := l.plain.Decompress(batch, codec)
	l.room -= len(records)
	return records, err
}
