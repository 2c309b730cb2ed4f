package reading

import (
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// Batch is what one poll gave of one source, decoded. It goes from the reader to the loop.
type Batch struct {
	Feed      *Feed
	Records   []Record
	Envelopes []protocol.Envelope // of all records, in their order
	End       int64               // the source was read up to here
	Bytes     int                 // of keys and values

	highWatermark int64       // of the source, as the fetch has told it
	wait          *schemaWait // why the batch ends before a record; nil: it does not
}

// Record is one record of a batch: its envelopes are the next Messages of the batch.
type Record struct {
	Offset     int64
	Written    int64 // to its topic, in milliseconds; 0 or less: not known
	Messages   int
	Target     int32       // partition of all its envelopes, or ManyPartitions
	DeadLetter *kgo.Record // that an invalid record becomes; nil: none
}

// ManyPartitions is the target of a record whose messages go to several partitions, as those of templates may.
const ManyPartitions = -1

// Dropped reports whether the reader of a batch was replaced since it read it, or its source has another reader: another batch
// will have the same records. Only the loop may ask.
func (b *Batch) Dropped() bool { return b.Feed.reader.replaced || b.Feed.moved }
