package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/changelog"
	"github.com/statefun-kafka/statefun-kafka/egress"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/heldback"
)

// produce writes all records and waits for their acknowledgement. A transaction some of whose records failed would
// be committed without them, so the first fault ends it.
func (c *committer) produce(ctx context.Context, s *transaction.Sender, tx *txContent) error {
	for _, r := range tx.records {
		if r.Topic == c.names.deadLetter { // refused there, one would abort one transaction after the other
			c.deadLetters.Fit(r)
		}
	}
	tx.pages = tx.recorded.Records(tx.cutAt)
	results, err := s.Begin(ctx, c.hasLarge(s, tx), c.names.changelog)
	if err != nil {
		return err
	}
	began := time.Now()
	if err := c.send(ctx, s, tx); err != nil {
		return err
	}
	if r, alongside, err := results.Failed(); err != nil {
		if errors.Is(err, kerr.TopicAuthorizationFailed) && results.Elsewhere() && c.topics.SendApart() {
			return fmt.Errorf("produce to one of several topics, which the next transaction identifies: %w", err)
		}
		return c.refused(ctx, tx, asFunctionGave(r, began), alongside, err)
	}
	for i := range tx.parts {
		tx.parts[i].last = results.Last(tx.parts[i].id)
	}
	return nil
}

func (c *committer) send(ctx context.Context, s *transaction.Sender, tx *txContent) error {
	for i := range tx.parts {
		records := changelog.EncodeAll(c.names.changelog, tx.parts[i].id, tx.parts[i].rows)
		for j := range records {
			if err := s.Send(ctx, &records[j]); err != nil {
				return err
			}
		}
	}
	if c.topics.SendsApart() {
		slices.SortStableFunc(tx.records, func(a, b *kgo.Record) int { return strings.Compare(a.Topic, b.Topic) })
	}
	for _, r := range tx.records {
		if c.names.isEgress(r.Topic) || r.Topic == c.names.deadLetter {
			s.Compress(r, egress.SmallCodec(r))
		}
		if err := s.Send(ctx, r); err != nil {
			return err
		}
	}
	for _, r := range tx.pages {
		s.Compress(r, kgo.CodecNone) // a page is compressed already
		if err := s.Send(ctx, r); err != nil {
			return err
		}
	}
	return s.Flush(ctx)
}

// hasLarge reports whether a record of the transaction is larger than the batches that a client makes by itself.
func (c *committer) hasLarge(s *transaction.Sender, tx *txContent) bool {
	const rowBytes = 128 // more than the head of a batch and of a record
	most := s.BatchBytes(c.names.changelog) - rowBytes
	for i := range tx.parts {
		for j := range tx.parts[i].rows {
			if row := &tx.parts[i].rows[j]; len(row.Key)+len(row.Value) > most {
				return true
			}
		}
	}
	topic := ""
	for _, r := range tx.records {
		if r.Topic != topic {
			topic, most = r.Topic, s.BatchBytes(r.Topic)
		}
		if !transaction.FitsBatch(r, most) {
			return true
		}
	}
	return false
}

// batchBytes bounds a batch of several records by what its topic takes, since a broker refuses a batch as a whole. The client
// compares it with the size before compression.
func (s *senders) batchBytes(topic string) int32 {
	switch topic {
	case s.names.mailbox, s.names.changelog:
		return int32(s.sizes.RecordBytes())
	case s.names.deadLetter:
		return int32(s.sizes.DeadLetterBytes())
	}
	if s.records(topic) {
		return s.recordedBytes.Load()
	}
	return s.catalog.BatchBytes(topic, time.Now())
}

// records reports whether the worker records calls in a topic, or has done so. Without recording, a topic of that name may be the user's own.
func (s *senders) records(topic string) bool {
	return topic == s.names.recorded && s.recordedBytes.Load() > 0
}

// requestBytes bounds a request, which holds a record of any size.
func (s *senders) requestBytes() int32 { return int32(max(100<<20, s.sizes.DeadLetterBytes())) }

// largeCodec is that of a record that has a batch of its own.
func (s *senders) largeCodec(r *kgo.Record) kgo.CompressionCodecType {
	switch {
	case r.Topic == s.names.deadLetter:
		return egress.LargeCodec(r)
	case s.names.isEgress(r.Topic):
		return s.catalog.Codec(r, time.Now())
	}
	return s.sizes.LargeCodec()
}

// refused remembers a fault that is the record's own, so that the answer that asked for the record is refused by
// the check the next time it comes.
//
// A broker refuses a batch as a whole. When several records failed together nobody is blamed yet: for a while the
// records of that topic are sent one by one, and the one that fails alone is the one.
func (c *committer) refused(ctx context.Context, tx *txContent, r *kgo.Record, alongside int, err error) error {
	fault := fmt.Errorf("produce to %s partition %d, key %q: %w", r.Topic, r.Partition, r.Key, err)
	if c.records(r.Topic) {
		if heldback.IsProducerError(err) {
			return fault
		}
		return fmt.Errorf("%w to %s partition %d: %w", errRecording, r.Topic, r.Partition, err)
	}
	if !c.names.isEgress(r.Topic) {
		c.sizes.Refused(ctx, r, alongside, err)
		c.held.Refused(r, tx.letters, err)
		return fault
	}
	c.held.Refused(r, tx.letters, err) // the audit topic counts as an egress topic
	if alongside > 0 && (errors.Is(err, kerr.InvalidRecord) || errors.Is(err, kerr.InvalidTimestamp)) {
		c.topics.SendOneByOne(r.Topic)
		return fault
	}
	if errors.Is(err, kerr.UnknownTopicID) { // the topic was deleted, and perhaps recreated: the check looks it up again
		c.catalog.Forget(r.Topic)
		return fmt.Errorf("%w: %w", errRecord, fault)
	}
	if c.catalog.Refuse(r, err, time.Now()) {
		return fmt.Errorf("%w: %w", errRecord, fault)
	}
	return fault
}

// asFunctionGave is a record of a transaction as the check sees it when it comes again: the producer stamps one that has no
// timestamp of its own with the time of its sending.
func asFunctionGave(r *kgo.Record, began time.Time) *kgo.Record {
	if r.Timestamp.Before(began.Truncate(time.Millisecond)) || r.Timestamp.After(time.Now()) {
		return r
	}
	given := *r
	given.Timestamp = time.Time{}
	return &given
}
