package rescale

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/offline"
)

// snapshot is a copy of both topics of a running application as they were at one moment, so that each transaction is in it as a whole
// or not at all. Most of it is read while the application goes on. What is left then is short, and ends in a cut:
//
//   - a moment at which no transaction was under way (quiet), or
//   - if there was none, a set of transactions that is sorted out of what follows (sort.go). That takes a cluster that tells one
//     transaction of a producer from the next, which Kafka does from 4.0 on (transaction.version 2).
//
// With older clusters and many busy workers there may be no such moment, and the backup fails. To pause the workers instead would need a way
// to reach them, and a version of all of them that can pause.
type snapshot struct {
	*job
	store    *state.Store
	messages source // collects what is unread, and what is no message
	at       time.Time

	// next is what is to be read of each topic: everything below is in the store, or was replaced by what comes later.
	next map[string]map[int32]int64
	// deleted is up to where messages were deleted before they were read here: the application must be done with them.
	deleted map[int32]int64

	producers
	// skipped is set when messages were not seen, because the application was done with them. Their transactions may have been ending
	// still, and then are not in last. So the next cut has to be behind all that was written by then, which is in least.
	skipped bool
	least   ends
}

func newSnapshot(j *job) *snapshot {
	s := &snapshot{job: j, messages: source{layout: j.from}, next: map[string]map[int32]int64{}, deleted: map[int32]int64{}, producers: newProducers()}
	for _, name := range s.topics() {
		s.next[name] = map[int32]int64{}
	}
	return s
}

// see is told each record and marker that goes into the copy.
func (s *snapshot) see(r *kgo.Record) {
	if next := s.next[r.Topic]; r.Offset == next[r.Partition] {
		next[r.Partition]++
	}
	s.judge(r)
	if !r.Attrs.IsControl() {
		s.include(r)
	}
}

const (
	// closeWithin is how short the last look at the topics is before a cut is looked for, and mostLooks bounds the looks where the
	// application writes as fast as this reads.
	closeWithin = time.Second
	mostLooks   = 20

	// cutPatience is for how long a cut is looked for, and cutRound for how long before what was written meanwhile is read.
	cutPatience = 90 * time.Second
	cutRound    = 2 * time.Second
	cutPause    = time.Millisecond
)

func (s *snapshot) take(ctx context.Context) error {
	for range mostLooks {
		began := time.Now()
		if found, _, err := s.follow(ctx, nil); err != nil {
			return err
		} else if !found || time.Since(began) < closeWithin {
			break
		}
	}
	for began := time.Now(); time.Since(began) < cutPatience; {
		c, err := s.awaitCut(ctx)
		if err != nil {
			return err
		}
		if s.skipped {
			s.least, s.skipped = c.all, false
		}
		_, whole, err := s.follow(ctx, c.committed)
		if err != nil {
			return err
		}
		if whole && !c.quiet() {
			whole, err = s.sortOut(ctx, c)
		}
		s.Logger.Debug("looked for the end of the backup", "found", whole, "transactions_under_way", !c.quiet(), "epochs_repeat", s.repeat, "error", err)
		if err != nil || whole {
			return err
		}
	}
	for _, topic := range []string{s.from.changelog, s.from.mailbox} {
		if err := s.CheckMarkers(ctx, topic); err != nil {
			return err
		}
	}
	return refuse("for %s there was no moment without a transaction, and a backup must not have a part of one: "+
		"make it when the application has less to do, or stop some of its workers meanwhile. With Kafka 4.0 or later it can be made at any time", cutPatience)
}

// ends are where the partitions of both topics end, by topic.
type ends map[string]map[int32]int64

// cover tells whether none of them is before the other.
func (e ends) cover(other ends) bool {
	for topic, partitions := range other {
		for p, end := range partitions {
			if e[topic][p] < end {
				return false
			}
		}
	}
	return true
}

// cut is where both topics ended. The committed ends were asked for first.
//
// Where both are the same, nothing was written in between and nothing was open. If that is so for all partitions, it was so for all of
// them at the moment between the two answers. A transaction that had written anything by then had all its markers, too.
type cut struct{ committed, all ends }

func (c *cut) quiet() bool { return c.committed.cover(c.all) }

func (s *snapshot) topics() []string { return []string{s.from.changelog, s.from.mailbox} }

// awaitCut waits for a moment without a transaction, if one is needed, and not for long: what is written meanwhile has to be read.
func (s *snapshot) awaitCut(ctx context.Context) (*cut, error) {
	for began := time.Now(); ; {
		s.at = time.Now().UTC()
		c, err := s.look(ctx)
		if err != nil && !kerr.IsRetriable(err) { // the leader of a partition may be moving
			return nil, err
		}
		if err == nil && (c.quiet() || !s.repeat || time.Since(began) > cutRound) {
			return c, nil
		}
		if !backoff.Sleep(ctx, cutPause) {
			return nil, context.Cause(ctx)
		}
	}
}

func (s *snapshot) look(ctx context.Context) (*cut, error) {
	committed, err := s.list(ctx, s.Adm.ListCommittedOffsets)
	if err != nil {
		return nil, err
	}
	all, err := s.list(ctx, s.Adm.ListEndOffsets)
	return &cut{committed, all}, err
}

func (s *snapshot) list(ctx context.Context, ask func(context.Context, ...string) (kadm.ListedOffsets, error)) (ends, error) {
	listed, err := ask(ctx, s.topics()...)
	if err = cmp.Or(err, listed.Error()); err != nil {
		return nil, fmt.Errorf("list the offsets of %v: %w", s.topics(), err)
	}
	all := ends{}
	for _, name := range s.topics() {
		all[name] = map[int32]int64{}
		for p := range s.from.partitions {
			o, is := listed.Lookup(name, p)
			if !is {
				return nil, fmt.Errorf("list the offsets of %s: partition %d is missing", name, p)
			}
			all[name][p] = o.Offset
		}
	}
	return all, nil
}

// follow reads what the topics have got since the last time, up to the given ends or, without them, to their committed ends. Found tells
// whether that was anything. Whole is false if something was missing. Of the changelog, compaction removes a record that a later one has
// replaced. Of the mailbox, its owner deletes what is done, once a minute. If that happened behind the cut, what was there at the cut
// is gone, and another cut is needed.
func (s *snapshot) follow(ctx context.Context, until ends) (found, whole bool, err error) {
	found, whole, err = s.followChangelog(ctx, until)
	if err != nil {
		return false, false, err
	}
	more, all, err := s.followMailbox(ctx, until)
	if errors.Is(err, kerr.OffsetOutOfRange) { // deleted just now
		return true, false, nil
	}
	return found || more, whole && all, err
}

func (s *snapshot) followChangelog(ctx context.Context, until ends) (found, whole bool, err error) {
	from := map[int32]int64{} // where the store stands, behind the last row; markers may follow, which are read again
	for p := range s.from.partitions {
		at, _, err := s.store.Position(p)
		if err != nil {
			return false, false, err
		}
		from[p] = at.Offset
	}
	spans, err := s.spans(ctx, s.from.changelog, from, until)
	if err != nil {
		return false, false, err
	}
	if err := s.Replay(ctx, s.store, s.from.changelog, "read "+s.from.changelog, spans); err != nil {
		return false, false, err
	}
	whole = true
	next := s.next[s.from.changelog]
	for p, span := range spans {
		whole = whole && next[p] > span.Last
		next[p] = max(next[p], span.Last+1)
	}
	return s.Meter.Now.Done > 0, whole, nil
}

func (s *snapshot) followMailbox(ctx context.Context, until ends) (found, whole bool, err error) {
	next := s.next[s.from.mailbox]
	for p := range s.from.partitions {
		if _, begun := next[p]; begun {
			continue
		}
		done, _, err := s.mailboxProgress(s.store, s.from, p)
		if err != nil {
			return false, false, err
		}
		next[p], s.skipped = done.Position, true
	}
	from := maps.Clone(next)
	spans, err := s.spans(ctx, s.from.mailbox, from, until)
	if err != nil {
		return false, false, err
	}
	known := len(s.messages.invalid)
	if err := s.readMailbox(ctx, &s.messages, s.store, spans, nil); err != nil {
		s.messages.invalid = s.messages.invalid[:known] // they are read again
		maps.Copy(next, from)
		return false, false, err
	}
	whole = true
	for p, span := range spans {
		if span.From > from[p] {
			s.deleted[p], s.skipped, whole = span.From, true, false
		}
		next[p] = max(from[p], span.Last+1)
	}
	return s.Meter.Now.Done > 0, whole, nil
}

// spans are what there is to read of a topic.
func (s *snapshot) spans(ctx context.Context, topic string, from map[int32]int64, until ends) (map[int32]offline.Span, error) {
	spans, err := s.Spans(ctx, topic, s.from.partitions, from)
	if err != nil || until == nil {
		return spans, err
	}
	for p, end := range until[topic] {
		spans[p] = offline.Span{From: spans[p].From, Last: end - 1}
	}
	return spans, nil
}
