package worker

import (
	"context"
	"errors"
	"iter"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/ingress"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/reading"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/sources"
)

// newReaders makes the readers of all sources. They read nothing yet.
func (w *runningWorker) newReaders() *reading.Readers {
	same := func(topic string) string { return topic }
	seen := &readingAdapter{w: w, dedicated: map[*sources.Separate]*reading.Cluster{}}
	settings := w.clients.settings.ForCluster(w.clusterID)
	seen.own = &reading.Cluster{Settings: settings, SourceName: same, TopicName: same, Recreated: func(ctx context.Context, topic string) error {
		return w.discoveries.current.Load().Recreated(ctx, topic)
	}}
	for _, s := range w.dedicated.list {
		seen.dedicated[s.Separate] = &reading.Cluster{Settings: s.Settings, SourceName: s.Ingress.SourceName, TopicName: s.TopicOf, Recreated: s.Recreated}
	}
	return reading.New(w.background.ctx, reading.Config{
		Module: w.config.Module, Routes: w.config.Routes, Router: w.router, Sizes: w.recordSize, Mailbox: w.topics.Mailbox, Partitions: w.plan.Partitions,
		Registries: w.registries, Log: w.log, Invalid: w.metrics.invalid, Traces: w.config.Tracer.Propagates(), Loop: seen,
	})
}

// readingAdapter implements reading.Loop and reading.InLoop, through which the readers reach the worker.
type readingAdapter struct {
	w         *runningWorker
	own       *reading.Cluster                       // of the application
	dedicated map[*sources.Separate]*reading.Cluster // of the ingresses with readers of their own
}

// Post is reading.Loop's.
func (l *readingAdapter) Post(f func()) { l.w.background.post(f) }

// Spawn is reading.Loop's.
func (l *readingAdapter) Spawn(f func()) { l.w.background.run(f) }

// LookSoon is reading.Loop's.
func (l *readingAdapter) LookSoon() { l.w.discoveries.lookSoon() }

// DeadLetter is reading.Loop's.
func (l *readingAdapter) DeadLetter(record *kgo.Record, why *ingress.Invalid) *kgo.Record {
	return l.w.deadLetters.OfRecord(record, why)
}

// ClusterOf is reading.InLoop's.
func (l *readingAdapter) ClusterOf(topic string) *reading.Cluster {
	if s := l.w.sources.SeparateOf(topic); s != nil {
		return l.dedicated[s]
	}
	return l.own
}

// Tasks is reading.InLoop's.
func (l *readingAdapter) Tasks() iter.Seq[*task.Task] { return l.w.partitions.tasks() }

// Runs is reading.InLoop's.
func (l *readingAdapter) Runs(t *task.Task) bool { return l.w.partitions.runs(t) }

// Idle is reading.InLoop's.
func (l *readingAdapter) Idle(fn protocol.TypeName) bool {
	e := l.w.dispatcher.Endpoint(fn)
	return e != nil && e.Lacks(l.w.now, quietAfter)
}

// Down is reading.InLoop's.
func (l *readingAdapter) Down(fn protocol.TypeName) (down, untried bool) {
	e := l.w.dispatcher.Endpoint(fn)
	if e == nil {
		return false, false
	}
	return e.Down(), e.Unsuspected() > 0
}

// RefusesAll is reading.InLoop's.
func (l *readingAdapter) RefusesAll(fn protocol.TypeName) bool { return l.w.refusesAll(fn) }

// OutboxUsedTo is reading.InLoop's.
func (l *readingAdapter) OutboxUsedTo(part float64) bool { return l.w.outbox.Full(part) }

// Patience is reading.InLoop's.
func (l *readingAdapter) Patience(topic string) time.Duration { return l.w.patience(topic) }

// Retake is reading.InLoop's.
func (l *readingAdapter) Retake() { l.w.takeOverAgain() }

// Fail is reading.InLoop's.
func (l *readingAdapter) Fail(err error) { l.w.shutdown.fail(err) }

// replaceReaders replaces the readers by ones for the sources of the partitions that run now, and by none when the worker stops. A
// source that a sourceDiscovery has begun and not committed is not read: another start could be found after a crash.
func (w *runningWorker) replaceReaders() {
	w.heedPauses()
	w.housekeeping.leaving = true // a take-over may have begun with the module before
	if w.shutdown.stopping() {
		w.readers.Replace(partitions{}.committedSources())
		return
	}
	w.readers.Replace(w.wantedSources())
	w.discoveries.extend()
}

// wantedSources are those of the running partitions whose start is committed, but for those that the module has no longer.
func (w *runningWorker) wantedSources() iter.Seq2[*task.Task, *task.Source] {
	return func(yield func(*task.Task, *task.Source) bool) {
		for t, s := range w.partitions.committedSources() {
			if w.sources.Has(s.Topic) && !yield(t, s) {
				return
			}
		}
	}
}

// refusesAll reports whether the endpoint of a function refuses every call because there are too many.
func (w *runningWorker) refusesAll(fn protocol.TypeName) bool {
	e := w.dispatcher.Endpoint(fn)
	return e != nil && e.RefusesAll()
}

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
