package worker

import (
	"errors"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/reading"
)

// arrive takes in a batch of a reader.
func (w *runningWorker) arrive(b *reading.Batch) {
	if b.Dropped() {
		return
	}
	if w.readers.Overflows(b.Feed) {
		w.deadLetterBatch(b)
		return
	}
	p, t, s := w.partitions[b.Feed.Task.Partition], b.Feed.Task, b.Feed.Source
	now := w.now.UnixMilli()
	rest := b.Envelopes
	for i := range b.Records {
		r := &b.Records[i]
		envelopes := rest[:r.Messages]
		rest = rest[r.Messages:]
		if r.Messages > 0 && r.Target == p.id {
			t.Arrive(s, r.Offset, envelopes, now)
			s.WaitsSince(r.Offset, r.Written, now)
			continue
		}
		w.cross(p, s, r, envelopes)
	}
	if !b.Feed.IsMailbox() {
		w.metrics.flows.arrived(s.Topic, b.Envelopes)
	}
	w.metrics.records.WithLabelValues(s.Topic).Add(float64(len(b.Records)))
	s.Pass(b.End)
	if b.Feed.IsMailbox() {
		w.messages.Read(p.id)
	}
	w.readers.Hold(b)
}

// cross ends a record for its source in this transaction: its messages go to another partition, where they are
// born inside, or its bytes to the dead-letter topic.
func (w *runningWorker) cross(p *partition, s *task.Source, r *reading.Record, envelopes []protocol.Envelope) {
	fresh := s.Fresh(r.Offset)
	p.task.Arrive(s, r.Offset, nil, 0)
	if !fresh {
		return
	}
	if r.DeadLetter != nil {
		w.deadLetters.addRecord(p.id, r.DeadLetter)
	}
	for _, e := range envelopes {
		w.metrics.crossings.Inc()
		w.messages.Send(p.id, s.Origin(r.Offset).AppendTo(e), w.now)
	}
}

// deadLetterBatch ends the records of a batch whose partition has too many pending messages.
func (w *runningWorker) deadLetterBatch(b *reading.Batch) {
	t, s, rest := b.Feed.Task, b.Feed.Source, b.Envelopes
	for i := range b.Records {
		r := &b.Records[i]
		envelopes := rest[:r.Messages]
		rest = rest[r.Messages:]
		fresh := s.Fresh(r.Offset)
		t.Arrive(s, r.Offset, nil, 0)
		if !fresh {
			continue
		}
		if r.DeadLetter != nil {
			w.deadLetters.addRecord(t.Partition, r.DeadLetter)
		}
		for _, e := range envelopes {
			w.deadLetters.addMessage(t.Partition, e.Target.Type,
				w.deadLetters.OfMessage(task.Dropped{Envelope: e, Origin: s.Origin(r.Offset)}, reason(errOverflow), errOverflow))
		}
	}
	s.Pass(b.End)
	w.readers.HoldForSchema(b)
}

var errOverflow = errors.New("the pending inputs of the partition have reached their limit on disk")
