package reading

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/registry"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/schemas"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// A record whose schema the registry has not given yet stops its source, and no other. The batch ends before the record. The reader drops
// the rest, pauses the partition and sets it back to that record. The loop lets it continue when the registry has answered. So nothing is
// decided about a record or those behind it before its schema is known, and nothing waits in memory.

// schemaPatience is how long a poll waits for new schemas before it stops their sources. The reader's other sources wait meanwhile, but a
// source that is stopped loses half a second.
const schemaPatience = 100 * time.Millisecond

// schemaFinder gives a feed's decoder its schemas. Only the reader's goroutine uses it.
type schemaFinder struct {
	client *registry.Client
	// All records below the offset end were in the topic at the time existed. So a backlog with many wrong ids waits once for the
	// registry's replicas, not once for each id.
	end     int64
	existed time.Time
}

// Schema is schemas.Source's.
func (f *schemaFinder) Schema(id schemas.ID) (*schemas.Schema, error) {
	return f.client.Lookup(id, f.existed)
}

// reach is called before a record is decoded, with the end of its partition as the fetch has told it.
func (f *schemaFinder) reach(offset, end int64) {
	if offset >= f.end {
		f.end, f.existed = max(end, offset+1), time.Now()
	}
}

// A schemaWait is why a source has stopped.
type schemaWait struct {
	*registry.Pending
	existed time.Time // see schemaFinder
}

// decodeWithSchemas is decodeRecord for a feed with a registry. It reports false if the batch ends before the record.
func (r *reader) decodeWithSchemas(ctx context.Context, b *Batch, record *kgo.Record) (decoded bool, err error) {
	finder := b.Feed.schemas
	finder.reach(record.Offset, b.highWatermark)
	for {
		err := b.decodeRecord(record)
		var pending *registry.Pending
		if err == nil || !errors.As(err, &pending) {
			return true, err
		}
		began := time.Now()
		answered := r.awaited < schemaPatience && pending.Await(ctx, schemaPatience)
		r.awaited += time.Since(began)
		if !answered {
			b.End, b.wait = record.Offset, &schemaWait{pending, finder.existed}
			r.stopAt(record)
			return false, nil
		}
	}
}

// stopAt pauses the partition of a record, and makes the record its next one. The reader's goroutine does that itself, between two polls:
// it then cannot get any record from behind it first.
func (r *reader) stopAt(record *kgo.Record) {
	r.client.PauseFetchPartitions(map[string][]int32{record.Topic: {record.Partition}})
	r.setBack(record.Topic, record.Partition)
}

// stopped reports whether a partition was stopped earlier in this poll.
func (r *reader) stopped(topic string, partition int32) bool {
	return slices.Contains(r.rewinds[topic], partition)
}

// rewind ends a poll. It sets all partitions back at once, because the client drops what it has fetched ahead each time.
//
// The partitions are assigned anew, because only then does the client compare the leader epoch with the log. SetOffsets would cancel a
// comparison that an election has started since the poll, and a log that was cut off and has grown again would go unnoticed.
func (r *reader) rewind() {
	starts := map[string]map[int32]kgo.Offset{}
	for topic, partitions := range r.rewinds {
		starts[topic] = map[int32]kgo.Offset{}
		for _, partition := range partitions {
			f := r.feed(module.TopicPartition{Topic: r.cluster.SourceName(topic), Partition: partition})
			starts[topic][partition] = f.resume()
		}
	}
	r.client.RemoveConsumePartitions(r.rewinds)
	r.client.AddConsumePartitions(starts)
	r.rewinds, r.awaited = nil, 0
}

// HoldForSchema notes that the reader has paused the source of a batch, if it has. Without it nobody would resume the source.
func (rs *Readers) HoldForSchema(b *Batch) {
	if b.wait == nil {
		return
	}
	f := b.Feed
	f.waits, f.wait, f.paused = SchemaMissing, b.wait, true
	rs.busy = true
	rs.regulate(f.reader)
}

// needsSchema asks for the schema again that a source waits for.
func (f *Feed) needsSchema() bool {
	if f.wait == nil {
		return false
	}
	f.wait.Pending = f.wait.Again(f.wait.existed)
	if f.wait.Pending == nil {
		f.wait = nil
	}
	return f.wait != nil
}

// Schema is the one that the source waits for; nil: none.
func (f *Feed) Schema() *registry.Pending {
	if f.wait == nil {
		return nil
	}
	return f.wait.Pending
}
