package transaction

import (
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/recordsize"
)

// chooseCodec tells a compressor the codec of a batch that begins with r.
func (t *Topics) chooseCodec(c *recordsize.Compressor, r *kgo.Record) {
	if t.OwnCodec == nil {
		return
	}
	if codec, has := t.OwnCodec(r); has {
		c.Use(r, codec)
	}
}

// batchStarts is a partitioner that leaves each record its partition, and is called with each record that begins a batch. Only such a record
// decides on a codec, and the client tells nobody but its partitioner of a new batch.
type batchStarts func(first *kgo.Record)

// ForTopic is kgo.Partitioner's.
func (b batchStarts) ForTopic(string) kgo.TopicPartitioner { return &topicStarts{tell: b} }

// topicStarts is batchStarts for one topic. The client holds the topic's lock during all calls for one record.
type topicStarts struct {
	tell   batchStarts
	begins bool
}

// RequiresConsistency is kgo.TopicPartitioner's.
func (*topicStarts) RequiresConsistency(*kgo.Record) bool { return true }

// OnNewBatch is kgo.TopicPartitionerOnNewBatch's. The client then asks once more for the partition of the same record.
func (t *topicStarts) OnNewBatch() { t.begins = true }

// Partition is kgo.TopicPartitioner's.
func (t *topicStarts) Partition(r *kgo.Record, _ int) int {
	if t.begins {
		t.begins = false
		t.tell(r)
	}
	return int(r.Partition)
}
