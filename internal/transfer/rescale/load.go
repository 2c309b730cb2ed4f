package rescale

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/changelog"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/task/eventtime"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/offline"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
	"github.com/statefun-kafka/statefun-kafka/router"
)

// source is what an application has, in a store of its own: rows and unread messages.
type source struct {
	layout
	store      rowStore
	tally      *tally
	sources    []progress
	partly     bool          // an ingress topic may be known to some partitions only, as in a backup
	invalid    []*kgo.Record // messages that are none
	everywhere map[task.PartitionRow]bool
	// retired is the mailbox progress of each partition as a switch writes it: under no topic id, by topics.RetiredBy.
	retired map[int32]state.Row
}

// progress is a progress row of an ingress partition.
type progress struct {
	topic     string
	partition int32
	position  int64
}

// mostInvalid bounds what is kept in memory of a mailbox that something else produces to.
const mostInvalid = 10_000

// barriers puts a row behind all that is committed in the old changelog. Its end cannot be told by offsets alone, since the
// last ones may be markers that Kafka has removed.
func (j *job) barriers(ctx context.Context) error {
	j.Writer.Watch(j.from.changelog)
	return j.Writer.Transact(ctx, func() error {
		for p := range j.from.partitions {
			row := state.Row{Key: state.BarrierKey(),
				Value: state.AppendBarrier(nil, state.Barrier{Owner: "rescale", Transaction: j.TransactionalID(), Time: time.Now()})}
			j.Writer.Put(ctx, changelog.Encode(j.from.changelog, p, row))
		}
		return nil
	})
}

// load reads what the application has and refuses what cannot be carried over.
func (j *job) load(ctx context.Context) error {
	spans, err := j.Spans(ctx, j.from.changelog, j.from.partitions, nil)
	if err != nil {
		return err
	}
	for p := range j.from.partitions {
		spans[p] = offline.Span{From: spans[p].From, Last: j.Writer.Results.Last(p)}
	}
	if j.source, err = j.loadFrom(ctx, j.from, spans); err != nil {
		return err
	}
	if err := j.survey(ctx, j.source, j.to.partitions); err != nil {
		return err
	}
	j.report.source(j.source.tally)
	return j.checkOffsets(ctx, j.source)
}

// loadFrom reads the changelog and the unread mailbox of a generation into a new store.
func (j *job) loadFrom(ctx context.Context, l layout, spans map[int32]offline.Span) (*source, error) {
	store, err := j.OpenStore("from")
	if err != nil {
		return nil, err
	}
	offsets, err := j.Witnesses(ctx, l.generation, l.partitions)
	if err != nil {
		return nil, err
	}
	if err := j.Replay(ctx, store, l.changelog, "read "+l.changelog, spans); err != nil {
		return nil, err
	}
	if err := j.CheckWhole(ctx, store, l.generation, l.partitions, offsets); err != nil {
		return nil, err
	}
	s := &source{layout: l, store: store, retired: map[int32]state.Row{}, everywhere: map[task.PartitionRow]bool{}}
	if err := j.loadMailbox(ctx, s, store); err != nil {
		return nil, err
	}
	return s, j.holdUnread(store, l.partitions)
}

// loadMailbox puts the unread messages behind the pending rows of their addresses.
func (j *job) loadMailbox(ctx context.Context, s *source, store *state.Store) error {
	from, finished := map[int32]int64{}, map[int32][]state.Run{}
	for p := range s.partitions {
		done, _, err := j.mailboxProgress(store, s.layout, p)
		if err != nil {
			return err
		}
		from[p], finished[p] = done.Position, done.Finished
		s.retired[p] = j.retiredRow(p, done)
	}
	spans, err := j.Spans(ctx, s.mailbox, s.partitions, from)
	if err != nil {
		return err
	}
	for p, span := range spans {
		if span.From > from[p] && from[p] > 0 {
			return refuseDeleted(s.mailbox, p, span.From, from[p])
		}
	}
	return j.readMailbox(ctx, s, store, spans, finished)
}

func (j *job) retiredRow(p int32, done state.Progress) state.Row {
	done.TopicID, done.Transaction = [16]byte{}, topics.RetiredBy(j.from.generation+1)
	return state.Row{Key: state.ProgressKey(j.from.mailbox, p), Value: state.AppendProgress(nil, done)}
}

func refuseDeleted(mailbox string, p int32, begins, position int64) error {
	return refuse("topic %s partition %d begins at offset %d, the application has read up to %d: messages were deleted unread", mailbox, p, begins, position)
}

// mailboxProgress is how far a partition has read its mailbox; false if it has not begun.
func (j *job) mailboxProgress(store rowStore, l layout, p int32) (done state.Progress, known bool, err error) {
	row, err := store.Get(p, state.ProgressKey(l.mailbox, p))
	if err == nil && row != nil {
		done, err = state.ParseProgress(row)
	}
	if err != nil {
		return done, false, fmt.Errorf("partition %d: %w", p, err)
	}
	if row != nil && !state.SameTopic(done.TopicID, j.existing[l.mailbox].ID) {
		return done, true, refuse("%w", topics.LostMailbox("topic %s was deleted and recreated since the application read it", l.mailbox))
	}
	return done, row != nil, nil
}

// readMailbox puts the messages of the spans that are not finished into the store.
func (j *job) readMailbox(ctx context.Context, s *source, store *state.Store, spans map[int32]offline.Span, finished map[int32][]state.Run) error {
	total := int64(0)
	for _, span := range spans {
		total += max(span.Last-span.From+1, 0)
	}
	j.Meter.Phase("read "+s.mailbox, total)
	defer j.Meter.Say()
	return j.Records(ctx, s.mailbox, spans, func(p int32, records []*kgo.Record) error {
		return s.keepUnread(store, p, records, finished[p])
	})
}

// keepUnread puts messages that are not finished into the store.
func (s *source) keepUnread(store *state.Store, p int32, records []*kgo.Record, finished []state.Run) error {
	rows, err := s.unread(records, finished)
	if err != nil || len(rows) == 0 {
		return err
	}
	at, _, err := store.Position(p)
	if err != nil {
		return err
	}
	return store.Apply([]state.Change{{Partition: p, Rows: rows, Position: at}})
}

// unread turns messages that are not finished into rows.
func (s *source) unread(records []*kgo.Record, finished []state.Run) (rows []state.Row, err error) {
	for _, r := range records {
		if state.InRuns(finished, r.Offset) {
			continue
		}
		e, err := router.Decode(r.Value)
		switch {
		case errors.Is(err, protocol.ErrNewer):
			return nil, fmt.Errorf("message %s partition %d offset %d: %w", r.Topic, r.Partition, r.Offset, err)
		case err != nil && len(s.invalid) >= mostInvalid:
			return nil, fmt.Errorf("topic %s has more than %d messages that no worker wrote: find out what else produces to it: %w", r.Topic, mostInvalid, err)
		case err != nil:
			s.invalid = append(s.invalid, r)
			continue
		}
		rows = append(rows, unreadRow(r, e.Target))
	}
	return rows, nil
}

// unreadRow makes a pending row of a message. A delayed message becomes a timer that is due, because a pending row would overtake the records that are read again.
func unreadRow(r *kgo.Record, target protocol.Address) state.Row {
	seq := unreadSeq | uint64(r.Offset)
	if router.IsDelayed(r) {
		return state.Row{Key: state.TimerKey(0, seq), Value: state.AppendTimer(nil, state.Timer{Sender: target.ID, Envelope: r.Value})}
	}
	at := r.Timestamp
	if millis := router.TimeOf(r); millis > eventtime.Unknown { // expiry is judged at that time
		at = time.UnixMilli(millis)
	}
	return state.Row{Key: state.PendingKey(target, seq), Value: state.AppendPending(nil, state.Pending{Arrived: at, Envelope: r.Value})}
}

// unreadOffset returns the offset in the mailbox of a row that unreadRow has made.
func unreadOffset(key []byte) (offset int64, unread bool, err error) {
	var seq uint64
	switch key[0] {
	case state.KindPending:
		_, seq, err = state.ParsePendingKey(key)
	case state.KindTimer:
		_, seq, err = state.ParseTimerKey(key)
	}
	return int64(seq &^ unreadSeq), seq >= unreadSeq, err
}

// survey counts what the source has and where it belongs among n partitions, once everything is in its place.
func (j *job) survey(ctx context.Context, s *source, n int32) error {
	err := j.count(s, n)
	var misplaced *misplacedError
	if !errors.As(err, &misplaced) {
		return err
	}
	if err := j.repairMisplaced(ctx, s); err != nil {
		return err
	}
	return j.count(s, n)
}

func (j *job) count(s *source, n int32) error {
	s.tally, s.sources = newTally(s.partitions, n), nil
	j.Meter.Phase("survey", 0)
	leftOut, err := s.each(func(p int32, c *carried) error {
		j.Meter.Add(1)
		if c.kind != state.KindProgress {
			return s.tally.take(p, c)
		}
		topic, partition, err := state.ParseProgressKey(c.row.Key)
		if err != nil {
			return err
		}
		done, err := state.ParseProgress(c.row.Value)
		if err != nil {
			return fmt.Errorf("progress of %s partition %d: %w", topic, partition, err)
		}
		s.sources = append(s.sources, progress{topic, partition, done.Position})
		return s.tally.take(p, c)
	})
	if err != nil {
		return err
	}
	s.tally.leftOut = leftOut
	s.tally.countPartitionRows(s.everywhere)
	for _, r := range s.invalid {
		s.tally.count(kindInvalid, invalidSame(r), int64(len(r.Key)+len(r.Value)))
	}
	return s.tally.spread(s.partly)
}

func invalidSame(r *kgo.Record) []byte { return append(append([]byte{}, r.Key...), r.Value...) }

// each visits all rows that are carried, and counts the tokens that are not.
func (s *source) each(visit func(p int32, c *carried) error) (leftOut int64, err error) {
	for p := range s.partitions {
		w := &walker{store: s.store, partition: p, mailbox: s.mailbox, everywhere: s.everywhere, visit: func(c *carried) error { return visit(p, c) }}
		if err := w.walk(); err != nil {
			return 0, err
		}
		leftOut += w.leftOut
	}
	return leftOut, nil
}

// checkOffsets refuses when somebody has changed the group's offsets: to write them would undo it without a word.
func (j *job) checkOffsets(ctx context.Context, s *source) error {
	offsets, err := j.Adm.FetchOffsets(kadm.RequireStable(ctx), j.ApplicationID)
	if errors.Is(err, kerr.GroupIDNotFound) {
		return nil // nobody was ever a member, or all offsets have expired
	}
	if err != nil {
		return fmt.Errorf("fetch the offsets of group %s: %w", j.ApplicationID, err)
	}
	for _, p := range s.sources {
		o, is := offsets.Lookup(p.topic, p.partition)
		if !is || o.Err != nil || o.At < 0 || o.At == p.position {
			continue
		}
		m, ours, err := transaction.ParseMetadata(o.Metadata)
		switch {
		case err != nil:
			return refuse("the group's offset of topic %s partition %d: %w", p.topic, p.partition, err)
		case ours && m.Guess:
			continue
		}
		return refuse("topic %s partition %d: group %s is at offset %d, the application at %d, so somebody has changed the group's offset: "+
			"put it back, or start the application once with %s", p.topic, p.partition, j.ApplicationID, o.At, p.position, wording.AcceptOffsetReset)
	}
	return nil
}
