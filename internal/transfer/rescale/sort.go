package rescale

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/changelog"
	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/offline"
)

// How a cut is made while transactions are under way.
//
// The copy ends where the partitions ended when they were asked, each at a moment of its own. So of some transactions it has a part. What
// they lack is behind those ends, among records of later transactions. The records are read until all transactions are over that had
// written anything by then, and sorted by producer and epoch. These belong to the copy:
//
//   - the transactions that it has a part of
//   - in a partition of the changelog, whatever is before a record that belongs to the copy, since a later row builds on it
//   - the messages that the application is done with, as the rows of the copy say
//
// The last two only add what was committed before the transaction that needs it, so this comes to an end.

// These bound what is kept in memory. With more than that the copy is tried again, as far as the partitions have come by then.
const (
	mostSorted      = 1_000_000
	mostSortedBytes = 256 << 20
)

// errTooMuch says that more was written meanwhile than is kept in memory.
var errTooMuch = errors.New("too much was written meanwhile")

// rest is what was committed behind the ends of the copy.
type rest struct {
	changelog, mailbox map[int32][]*kgo.Record
	bytes              int
}

// keep adds records of a partition to those of a topic.
func (r *rest) keep(topic map[int32][]*kgo.Record, p int32, records []*kgo.Record) error {
	for _, record := range records {
		r.bytes += len(record.Key) + len(record.Value)
	}
	if r.bytes > mostSortedBytes {
		return errTooMuch
	}
	topic[p] = append(topic[p], records...)
	return nil
}

// sortOut completes the transactions that the copy has a part of. It reports false if that did not succeed; then a later cut may.
func (s *snapshot) sortOut(ctx context.Context, c *cut) (bool, error) {
	if s.repeat || s.skipped || !c.committed.cover(s.least) {
		return false, nil
	}
	until, err := s.awaitCommitted(ctx, c.all)
	if err != nil || until == nil {
		return false, err
	}
	r, err := s.readRest(ctx, c.committed, until)
	if err != nil || r == nil {
		return false, err
	}
	return true, s.settle(r)
}

// settle finds out what of the rest belongs to the copy, and puts it there.
func (s *snapshot) settle(r *rest) error {
	for more := true; more; {
		more = false
		for p := range s.from.partitions {
			added, err := s.complete(r, p)
			if err != nil {
				return err
			}
			more = more || added
		}
	}
	return s.addRest(r)
}

// awaitCommitted waits until all transactions are over that had written anything before the given ends; nil: it takes too long.
func (s *snapshot) awaitCommitted(ctx context.Context, all ends) (ends, error) {
	for began := time.Now(); time.Since(began) < cutRound; {
		committed, err := s.list(ctx, s.Adm.ListCommittedOffsets)
		if err != nil && !kerr.IsRetriable(err) { // else the leader of a partition may be moving
			return nil, err
		}
		if err == nil && committed.cover(all) {
			return committed, nil
		}
		if !backoff.Sleep(ctx, cutPause) {
			return nil, context.Cause(ctx)
		}
	}
	return nil, nil
}

func (s *snapshot) readRest(ctx context.Context, from, until ends) (*rest, error) {
	s.Seen = s.judge
	defer func() {
		s.Seen = s.see
		s.latest = map[string]map[int32]writer{} // the next read begins further back
	}()
	r, count := &rest{changelog: map[int32][]*kgo.Record{}, mailbox: map[int32][]*kgo.Record{}}, int64(0)
	for _, part := range []struct {
		topic string
		to    map[int32][]*kgo.Record
	}{{s.from.changelog, r.changelog}, {s.from.mailbox, r.mailbox}} {
		spans := map[int32]offline.Span{}
		for p, end := range until[part.topic] {
			spans[p] = offline.Span{From: from[part.topic][p], Last: end - 1}
			count += end - spans[p].From
		}
		if count > mostSorted {
			return nil, nil
		}
		err := s.Records(ctx, part.topic, spans, func(p int32, records []*kgo.Record) error { return r.keep(part.to, p, records) })
		if errors.Is(err, errTooMuch) {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
	}
	if !s.distinct(r.changelog) || !s.distinct(r.mailbox) {
		return nil, nil
	}
	return r, nil
}

// complete includes what the records of a partition need that are included. It reports whether that was anything.
func (s *snapshot) complete(r *rest, p int32) (added bool, err error) {
	done, _, err := s.mailboxProgress(s.store, s.from, p)
	if err != nil {
		return false, err
	}
	records := r.changelog[p]
	last := len(records)
	for last > 0 && !s.included(records[last-1]) {
		last--
	}
	progress := state.ProgressKey(s.from.mailbox, p)
	for _, record := range records[:last] {
		added = s.include(record) || added
		if bytes.Equal(record.Key, progress) {
			if done, err = state.ParseProgress(record.Value); err != nil {
				return false, err
			}
		}
	}
	for _, message := range r.mailbox[p] {
		if message.Offset < done.Position || state.InRuns(done.Finished, message.Offset) {
			added = s.include(message) || added
		}
	}
	return added, nil
}

// addRest puts what is included into the store.
func (s *snapshot) addRest(r *rest) error {
	for p, records := range r.changelog {
		var rows []state.Row
		at, _, err := s.store.Position(p)
		if err != nil {
			return err
		}
		for _, record := range records {
			if !s.included(record) {
				break
			}
			row, err := changelog.Decode(record)
			if err != nil {
				return err
			}
			rows, at.Offset = append(rows, row), record.Offset+1
		}
		if len(rows) == 0 {
			continue
		}
		if err := s.store.Apply([]state.Change{{Partition: p, Rows: rows, Position: at}}); err != nil {
			return err
		}
	}
	for p, records := range r.mailbox {
		var messages []*kgo.Record
		for _, record := range records {
			if s.included(record) {
				messages = append(messages, record)
			}
		}
		if err := s.messages.keepUnread(s.store, p, messages, nil); err != nil {
			return err
		}
	}
	return nil
}
