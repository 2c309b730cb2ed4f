package reading

import (
	"iter"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
)

// Batch is what one poll gave of one source, or a part of that, decoded. It goes from the reader to the loop.
type Batch struct {
	Feed      *Feed
	Records   []Record
	Envelopes []protocol.Envelope // of all records, in their order
	Epochs    []task.EpochStart   // of the records
	End       int64               // the source was read up to here
	Bytes     int                 // of the records as decoded, or of their keys and values if those have more

	Readable int64 // the last stable offset of the source, as the fetch has told it

	highWatermark int64       // of the source, as the fetch has told it
	wait          *schemaWait // the schema for which the batch ends before a record; nil: there is none
	full          bool        // it ends before a record because of its weight
}

var spareBatches = sync.Pool{New: func() any { return new(Batch) }}

// Release lets a later batch use the memory of the lists. The loop calls it when it has taken the batch in.
func (b *Batch) Release() {
	clear(b.Records)
	clear(b.Envelopes)
	*b = Batch{Records: b.Records[:0], Envelopes: b.Envelopes[:0], Epochs: b.Epochs[:0]}
	spareBatches.Put(b)
}

// Messages yields each record with its envelopes, which get their time here. Only the loop calls it.
func (b *Batch) Messages(nowMillis int64) iter.Seq2[*Record, []protocol.Envelope] {
	return func(yield func(*Record, []protocol.Envelope) bool) {
		rest, s := b.Envelopes, b.Feed.Source
		for i := range b.Records {
			r := &b.Records[i]
			if s.Ingress {
				at := s.TimeOf(r.Offset, r.Written, nowMillis)
				for j := range r.Messages {
					rest[j].Time = at
				}
			}
			if !yield(r, rest[:r.Messages]) {
				return
			}
			rest = rest[r.Messages:]
		}
	}
}

// weight is about what the batch will take of the read budget.
func (b *Batch) weight() int64 {
	return int64(b.Bytes + task.MessageCost*max(len(b.Envelopes), len(b.Records)))
}

// unread gives those of the polled records that are left for another batch because this one is full.
func (b *Batch) unread(polled []*kgo.Record) []*kgo.Record {
	if !b.full {
		return nil
	}
	return polled[slices.IndexFunc(polled, func(r *kgo.Record) bool { return r.Offset >= b.End }):]
}

// decodedBytes counts what a record has become. Its targets share one message here, but each has its own in the budget, in the mailbox
// and on disk.
func decodedBytes(envelopes []protocol.Envelope, deadLetter *kgo.Record) (bytes int) {
	for i := range envelopes {
		bytes += len(envelopes[i].Target.ID) + len(envelopes[i].Invocation)
	}
	if deadLetter == nil {
		return bytes
	}
	for _, h := range deadLetter.Headers {
		bytes += len(h.Key) + len(h.Value)
	}
	return bytes + len(deadLetter.Key) + len(deadLetter.Value)
}

// Record is one record of a batch: its envelopes are the next Messages of the batch.
type Record struct {
	Offset     int64
	Written    int64 // to its topic, in milliseconds; 0 or less: not known
	Messages   int
	Target     int32       // partition of all its envelopes, or ManyPartitions
	Delayed    bool        // see router.IsDelayed
	Row        bool        // it is in the mailbox, and may be a row of a table
	DeadLetter *kgo.Record // that an invalid record becomes; nil: none
}

// ManyPartitions is the target of a record whose messages go to several partitions, as those of templates may.
const ManyPartitions = -1

// Dropped reports whether the reader of a batch was replaced since it read it, or its source has another reader: another batch
// will have the same records. Only the loop may ask.
func (b *Batch) Dropped() bool { return b.Feed.reader.replaced || b.Feed.moved }
