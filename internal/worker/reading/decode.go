package reading

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/ingress"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/router"
)

// Records become messages here, on the reader's goroutine: decode makes a batch of what was polled, decodeRecords goes through its
// records, decodeRecord has the messages of one, and accept decides whether they can be taken in. invalid.go has what becomes of the others.

// decode makes a batch of what one poll gave of a source, until the batch is full; nil when the reader ends first.
func (r *reader) decode(ctx context.Context, p kgo.FetchTopicPartition) *Batch {
	f := r.feed(module.TopicPartition{Topic: r.cluster.SourceName(p.Topic), Partition: p.Partition})
	if !r.enter(ctx, f, p.Records) {
		return nil
	}
	if !f.IsMailbox() {
		f.decoder.LogEndsAt(p.HighWatermark)
	}
	b := spareBatches.Get().(*Batch)
	b.Feed, b.End, b.Readable, b.highWatermark = f, p.Records[len(p.Records)-1].Offset+1, p.LastStableOffset, p.HighWatermark
	b.Records, b.Envelopes = slices.Grow(b.Records, len(p.Records)), slices.Grow(b.Envelopes, len(p.Records))
	for rest := p.Records; len(rest) > 0; {
		var left bool
		rest, left = r.decodeRecords(ctx, b, rest)
		if left {
			return nil
		}
	}
	f.next = b.End
	f.end.next.Store(b.End)
	r.noteShort(f, b.End < b.Readable)
	return b
}

// enter tells the source of leader epochs that are new to it, BEFORE the loop gets the records: what it does then and this
// are in one cut, or a crash would take new records for those that had their offsets. It reports false when the reader ends.
func (r *reader) enter(ctx context.Context, f *Feed, records []*kgo.Record) bool {
	if records[len(records)-1].LeaderEpoch <= f.epoch {
		return true
	}
	if records[0].LeaderEpoch > f.epoch && !r.continues(ctx, f) {
		return false
	}
	entered := make(chan int32, 1)
	r.readers.Post(func() {
		if !r.replaced {
			for _, record := range records {
				f.Source.Enter(record.Offset, record.LeaderEpoch)
			}
		}
		entered <- f.Source.Epoch()
	})
	select {
	case f.epoch = <-entered:
		return true
	case <-ctx.Done():
		return false
	}
}

// decodeRecords takes records into a batch and gives those that are left to take. The program's code runs on a goroutine of
// its own: where it ends that, nothing would be read any more and nobody would know. One that does not return when ctx is
// done is left behind, and the batch with it.
func (r *reader) decodeRecords(ctx context.Context, b *Batch, records []*kgo.Record) (rest []*kgo.Record, left bool) {
	next, over := 0, false
	decodeAll := func() {
		for ; next < len(records); next++ {
			if records[next].Attrs.IsControl() {
				b.Feed.pass(records[next])
				continue
			}
			if !r.take(ctx, b, records[next]) {
				break
			}
			if b.Feed.routed {
				r.routed.Add(1)
			}
		}
		over = true
	}
	if !b.Feed.routed {
		decodeAll()
		return nil, false
	}
	r.routing.Store(true)
	defer r.routing.Store(false)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		decodeAll()
	}()
	select {
	case <-ended:
	case <-ctx.Done():
		return nil, true
	}
	if over || !r.accept(b, records[next], len(b.Envelopes), &ingress.Invalid{Reason: ingress.Undecodable, Detail: errRouteGoexit}) {
		return nil, false
	}
	return records[next+1:], false
}

// pass takes a control record.
func (f *Feed) pass(record *kgo.Record) {
	if !f.IsMailbox() {
		f.decoder.Pass(record)
	}
}

// take puts a record into a batch. It reports false if the batch ends before it.
func (r *reader) take(ctx context.Context, b *Batch, record *kgo.Record) bool {
	if b.weight() >= r.share() {
		b.End, b.full = record.Offset, true
		return false
	}
	before := len(b.Envelopes)
	if b.Feed.schemas == nil {
		return r.accept(b, record, before, b.decodeRecord(record))
	}
	decoded, err := r.decodeWithSchemas(ctx, b, record)
	return decoded && r.accept(b, record, before, err)
}

// errRouteGoexit is what is wrong with a record whose route ended the goroutine on which it was called.
var errRouteGoexit = errors.New("its route ended its goroutine (runtime.Goexit, which the FailNow of a test calls too)")

// decodeRecord appends the messages of a record.
func (b *Batch) decodeRecord(record *kgo.Record) (err error) {
	if !b.Feed.IsMailbox() {
		b.Envelopes, err = b.Feed.decoder.DecodeTo(b.Envelopes, record)
		return err
	}
	e, err := router.Decode(record.Value) // which copies what it keeps, so that the fetch's memory can go
	if err != nil {
		return &ingress.Invalid{Reason: ingress.Undecodable, Detail: err}
	}
	e.Time = router.TimeOf(record)
	b.Envelopes = append(b.Envelopes, e)
	return nil
}

// accept puts a record into the batch, whose messages are those behind before unless there is an error. It reports false
// when nothing of the record or behind it may be decided.
func (r *reader) accept(b *Batch, record *kgo.Record, before int, err error) bool {
	f, rs := b.Feed, r.readers
	if errors.Is(err, protocol.ErrNewer) {
		r.failed, b.End = true, record.Offset // as below: what comes behind it may be for the same address
		newer := fmt.Errorf("message in %s partition %d offset %d: %w", r.cluster.SourceName(record.Topic), record.Partition, record.Offset, err)
		rs.Post(func() { rs.Fail(newer) })
		return false
	}
	taken := Record{Offset: record.Offset, Written: record.Timestamp.UnixMilli(), Delayed: f.IsMailbox() && router.IsDelayed(record)}
	if err == nil {
		if large := rs.Sizes.Anew(rs.ctx, func() error { return rs.Sizes.CheckEnvelopes(b.Envelopes[before:]) }); large != nil {
			err = &ingress.Invalid{Reason: ingress.TooLarge, Detail: large}
		}
	}
	if err != nil {
		b.Envelopes = slices.Delete(b.Envelopes, before, len(b.Envelopes))
		taken.DeadLetter = r.invalid(f, record, err)
		if f.invalid.Type == module.InvalidFail {
			// Nothing of this record or behind it may be decided: a cut could come before the failure.
			r.failed, b.End = true, record.Offset
			return false
		}
	}
	f.skips.note(err != nil && taken.DeadLetter == nil)
	taken.Messages = len(b.Envelopes) - before
	if taken.Messages > 0 {
		taken.Target = sharedPartition(b.Envelopes[before:], rs.Partitions)
		taken.Row = f.IsMailbox() && mayBeRow(b.Envelopes[before], r.tables)
	}
	if n := len(b.Epochs); n == 0 || b.Epochs[n-1].Epoch != record.LeaderEpoch {
		b.Epochs = append(b.Epochs, task.EpochStart{Offset: record.Offset, Epoch: record.LeaderEpoch})
	}
	b.Records = append(b.Records, taken)
	b.Bytes += max(len(record.Key)+len(record.Value), decodedBytes(b.Envelopes[before:], taken.DeadLetter))
	return true
}

// sharedPartition is the partition that the targets of a record have in common.
func sharedPartition(envelopes []protocol.Envelope, partitions int32) int32 {
	shared := router.Partition(envelopes[0].Target.ID, partitions)
	for i := 1; i < len(envelopes); i++ {
		if envelopes[i].Target.ID != envelopes[0].Target.ID && router.Partition(envelopes[i].Target.ID, partitions) != shared {
			return ManyPartitions
		}
	}
	return shared
}
