package horizon

import (
	"bytes"
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/task/states"
	"github.com/statefun-kafka/statefun-kafka/internal/task/timers"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/reading"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/router"
)

// worker is the loop, the readers and the sender of one of the driver's workers.
type worker struct {
	*driver
	name    string
	gate    *Gate
	tasks   []*task.Task
	ready   []*task.Queue
	outbox  []logRecord // for the mailboxes, with the next commit
	answers []func()    // of the looks under way
	sorted  func(protocol.Envelope) bool

	previewed map[int32]int64 // nil: there is no preview
	found     func(reading.Preview)
	load      chan struct{} // nil: no reader waits
	loadBegan time.Time

	log     bytes.Buffer
	metrics map[string]float64
}

// metric is a gauge or a counter that is cheap to read.
type metric struct {
	prometheus.Gauge
	name   string
	values map[string]float64
}

func (m metric) Set(value float64) { m.values[m.name] = value }
func (m metric) Add(value float64) { m.values[m.name] += value }
func (m metric) Inc()              { m.Add(1) }

func newWorker(d *driver, name string) *worker {
	w := &worker{driver: d, name: name, metrics: map[string]float64{}}
	withoutTime := func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}
	w.gate = New(Config{
		Mailbox: "mailbox", Partitions: partitions, Look: w.look, Sender: w, Readers: w,
		LookAtTables: func(q Question, done func(*Answer)) {
			w.look(q, func(a *Answer) { w.note("shrunk", w.gate.Shrunk(a)); done(a) })
		},
		Dispatch: func(q *task.Queue) { w.note("hurry", q.Address()) },
		Log:      slog.New(slog.NewTextHandler(&w.log, &slog.HandlerOptions{Level: slog.LevelDebug, ReplaceAttr: withoutTime})),
		Metrics: NewMetrics(func(name, _ string) prometheus.Gauge { return metric{name: name, values: w.metrics} },
			func(name, _ string) prometheus.Counter { return metric{name: name, values: w.metrics} }),
	})
	return w
}

func (w *worker) Direct(p int32) bool                         { return w.task(p) != nil }
func (w *worker) InTransit() bool                             { return w.inTransit || w.oneIn(20) }
func (w *worker) Sort(sorted, _ func(protocol.Envelope) bool) { w.sorted = sorted }
func (w *worker) Reset()                                      { w.note("the sender is reset") }
func (w *worker) IsFullOf(protocol.TypeName) bool             { return w.full }
func (w *worker) Realign(n int)                               { w.note("realign", n) }

func (w *worker) Throttled() map[*task.Source]bool {
	all := map[*task.Source]bool{}
	for _, t := range w.tasks {
		if w.throttled {
			all[w.source(t, w.unread)] = true
		}
	}
	return all
}

func (w *worker) PreviewMailboxes(from map[int32]int64, found func(reading.Preview)) func() {
	w.note("preview", from)
	w.previewed, w.found = maps.Clone(from), found
	return func() { w.note("the preview ends"); w.previewed = nil }
}

func (w *worker) task(p int32) *task.Task {
	if i := slices.IndexFunc(w.tasks, func(t *task.Task) bool { return t.Partition == p }); i >= 0 {
		return w.tasks[i]
	}
	return nil
}

func (d *driver) source(t *task.Task, topic string) *task.Source {
	return t.Sources()[slices.Index(d.topics, topic)]
}

func (w *worker) look(q Question, done func(*Answer)) {
	w.note("look", q.Topics, q.OfGroup, q.Processed, len(q.probes))
	a := w.answer(q)
	w.answers = append(w.answers, func() { done(a) })
}

// restore takes a partition over. Its offsets are guesses until its first commit.
func (w *worker) restore(p int32) {
	registry := states.NewRegistry()
	must(registry.Register(order, []protocol.StateSpec{{Name: "s", Type: "t/bytes", Mode: protocol.ExpireAfterWrite, ExpireAfter: time.Second}}))
	t := task.New(task.Config{Partition: p, Store: &w.stores[p], Registry: registry, Ready: func(q *task.Queue) { w.ready = append(w.ready, q) }, Held: func(int64) {}})
	w.check(t.Restore(1 + 1000*w.commits))
	for _, topic := range w.topics {
		progress, _, err := task.Progress(&w.stores[p], topic, p)
		w.check(err)
		s := task.NewSource(topic, p, [16]byte{1}, progress)
		s.Ingress = topic != "mailbox"
		t.Begin(s)
		w.setOffset(s, transaction.Metadata{Transaction: "w/0", Producer: "app-w-0", Guess: true})
	}
	for _, j := range w.records {
		for i, s := range j.stops {
			if s.partition == p && s.from.Topic != "" && w.source(t, s.from.Topic).Fresh(s.offset) {
				j.stops[i].reached = false
			}
		}
	}
	w.tasks = append(w.tasks, t)
}

func (d *driver) setOffset(s *task.Source, m transaction.Metadata) {
	if !module.HasIngressID(s.Topic) {
		d.offsets[partitionOf(s.Topic, s.Partition)] = cluster.Offset{At: s.Written(), Metadata: m.String()}
	}
}

func (w *worker) reset() {
	w.load = nil
	w.check(w.gate.Reset(w.module, slices.Clone(w.tasks), time.Now()))
}

// step is one turn of the loop.
func (w *worker) step() {
	for len(w.answers) > 0 && !w.unanswered && !w.oneIn(6) {
		w.answers[0]()
		w.answers = w.answers[1:]
	}
	w.followLoad()
	for _, t := range w.tasks {
		w.preview(t.Partition)
		for _, s := range t.Sources() {
			w.read(t, s)
		}
	}
	w.gate.Begin(time.Now())
	for _, t := range w.tasks {
		for _, e := range must(t.Timers.TakeDue(millisNow(), 100)) {
			w.fired++
			w.send(logRecord{Envelope: e, delayed: true})
		}
	}
	w.note(w.name, "wakes in", int64(time.Until(must(w.gate.Proceed(time.Now().Add(time.Minute))))))
	if w.oneIn(3) { // not always, because a question makes a lane active
		w.observe()
	}
	w.process()
	if w != w.uncommitted && !w.oneIn(4) {
		w.commit(slices.DeleteFunc(slices.Clone(w.tasks), func(t *task.Task) bool { return !t.Rows.Touched() }))
	}
	if w.log.Len() > 0 {
		w.note(slices.Sorted(strings.Lines(w.log.String())))
		w.log.Reset()
	}
}

func (w *worker) beginLoad() {
	w.load, w.loadBegan = make(chan struct{}), time.Now()
	w.gate.Load(w.load, time.Now().Add(-Margin/2))
}

func (w *worker) followLoad() {
	select {
	case <-w.load:
		w.note("loaded")
		w.checkLoad(w.loadBegan)
		w.load = nil
	default:
	}
	if w.load == nil && len(w.tasks) > 0 && w.gate.MayHaveRows("mailbox") && w.oneIn(4) {
		w.beginLoad()
	}
}

func (w *worker) preview(p int32) {
	records := w.logs[partitionOf("mailbox", p)]
	found := reading.Preview{Partition: p, End: int64(len(records)), Last: map[protocol.TypeName]int64{}}
	if w.previewed == nil || w.previewed[p] == found.End || w.oneIn(3) {
		return
	}
	for offset := w.previewed[p]; offset < found.End; offset++ {
		found.Last[records[offset].Target.Type] = offset
		if records[offset].row {
			found.RowsEnd = offset + 1
		}
	}
	w.previewed[p] = found.End
	w.found(found)
}

func (w *worker) read(t *task.Task, s *task.Source) {
	tp := partitionOf(s.Topic, s.Partition)
	for end := int64(len(w.logs[tp])); s.Next() < end && s.Topic != w.unread && !w.oneIn(5); {
		w.check(w.gate.Read(t, s, time.Now()))
		offset := s.Next()
		record, fresh := w.logs[tp][offset], s.Fresh(offset)
		s.Behind = end - offset - 1
		if s.Ingress {
			record.Time = s.TimeOf(offset, record.written, millisNow())
			s.NoteBatch(1)
		}
		r := &reading.Record{
			Offset: offset, Written: record.written, Messages: 1, Target: router.Partition(record.Target.ID, partitions),
			Delayed: record.delayed, Row: record.row && !s.Ingress,
		}
		held := t.Timers.HeldMessages(record.Target.Type)
		if w.gate.Admit(&reading.Feed{Task: t, Source: s}, r, []protocol.Envelope{record.Envelope}, millisNow()) {
			w.arrived(record.Envelope, tp, offset, t.Timers.HeldMessages(record.Target.Type)-held)
			continue
		}
		t.Arrive(s, offset, nil, 0)
		if fresh {
			record.Envelope = s.Origin(offset).AppendTo(record.Envelope)
			w.send(record)
		}
	}
}

func (w *worker) send(r logRecord) {
	w.note("send", r.Target.Type.Name, r.Target.ID, r.Time, isSortable(r.Envelope))
	t := w.task(router.Partition(r.Target.ID, partitions))
	if t == nil || w.sorted != nil && w.sorted(r.Envelope) {
		w.outbox = append(w.outbox, r)
		return
	}
	held := t.Timers.HeldMessages(r.Target.Type)
	t.Deliver(r.Envelope, millisNow())
	t.Rows.Touch()
	w.arrived(r.Envelope, module.TopicPartition{}, 0, t.Timers.HeldMessages(r.Target.Type)-held)
}

// process calls all functions but the slow one, until they have no message left.
func (w *worker) process() {
	w.ready = slices.DeleteFunc(w.ready, func(q *task.Queue) bool { return !slices.Contains(w.tasks, q.Task) })
	for {
		slices.SortFunc(w.ready, func(a, b *task.Queue) int {
			return cmp.Or(cmp.Compare(a.Type.Name, b.Type.Name), cmp.Compare(a.ID, b.ID))
		})
		i := slices.IndexFunc(w.ready, func(q *task.Queue) bool { return q.Type != w.slow })
		if i < 0 {
			return
		}
		q := w.ready[i]
		w.ready = slices.Delete(w.ready, i, i+1)
		if c := must(q.Task.Take(new(task.Call), q, 1, 1<<20, time.Now())); c != nil {
			w.call(c)
		}
	}
}

// call plays a function, which passes a record on along its route and may set a timer.
func (w *worker) call(c *task.Call) {
	w.check(c.Complete(w.stores[c.Task.Partition].Get, time.Now()))
	w.note("call", c.Target.Type.Name, c.Target.ID, c.Latest)
	var e task.Effects
	record, hop, is := hopOf(c.Inputs[0])
	if is && hop+1 < len(w.records[record].path) {
		e.Messages = append(e.Messages, w.hop(&c.Target, record, hop+1))
	}
	if w.oneIn(10) {
		e.Messages = append(e.Messages, w.message(&c.Target, c.Target.Type, w.random.Int32N(partitions), nil))
	}
	for i := range e.Messages {
		e.Messages[i].Time = c.Latest
	}
	if is && w.oneIn(2) || c.Target.Type == order && w.oneIn(2) {
		m := w.message(&c.Target, c.Target.Type, (c.Task.Partition+w.random.Int32N(4)/3)%partitions, nil)
		due := time.UnixMilli(c.Latest + 1 + w.random.Int64N(1500))
		e.Delayed = []timers.Delayed{{Due: due, To: m.Target, Envelope: protocol.AppendEnvelope(nil, m)}}
	}
	if c.Target.Type == order && w.oneIn(3) {
		e.Mutations = []protocol.Mutation{{Name: "s", Type: "t/bytes", Value: []byte{1}}}
	}
	w.gate.Answered(c, &e)
	w.check(c.Apply(&e, time.Now()))
	c.Task.Rows.Touch()
	for _, m := range e.Messages {
		w.send(logRecord{Envelope: m})
	}
}

func (w *worker) commit(tasks []*task.Task) {
	for _, t := range tasks {
		w.commits++
		id := fmt.Sprint("w/", w.commits)
		w.stores[t.Partition].Apply(t.Cut(id, time.Now()).Rows)
		w.gate.Cut(t)
		for _, s := range t.Sources() {
			w.tell(t, s, id)
		}
		t.Committed()
	}
	for _, r := range w.outbox {
		tp := partitionOf("mailbox", router.Partition(r.Target.ID, partitions))
		w.logs[tp] = append(w.logs[tp], r)
	}
	w.outbox = nil
}

func (w *worker) tell(t *task.Task, s *task.Source, id string) {
	if module.HasIngressID(s.Topic) {
		return
	}
	text := w.gate.Reading(t, s)
	w.note("commit", s.Topic, s.Partition, s.Written(), text, s.Ahead())
	w.setOffset(s, transaction.Metadata{Transaction: id, Producer: "app-w-0", Reading: text})
	if t.Partition == 0 && text != "" {
		w.texts = append(w.texts, s.Topic+" "+text)
	}
}

func (w *worker) noteStride(lane int) {
	if all := w.gate.arrival.horizons; lane < len(all) && all[lane].onward != nil {
		w.stride = max(w.stride, all[lane].onward.stride)
	}
}

// observe prints the horizons, which it also checks, and what operators see.
func (w *worker) observe() {
	for _, t := range w.tasks {
		w.note("swept", must(t.States.Sweep(time.Now())))
		for _, fn := range []protocol.TypeName{order, till, audit, quote, mailer} {
			lane := w.gate.Lane(fn)
			h, p := t.Ordering.Horizon(lane, millisNow()), t.Ordering.Progress(lane)
			w.note("horizon", fn.Name, lane, h.Millis, h.Seq, p.Settled, p.Released, p.Returned)
			w.noteStride(lane)
			if w.gate.ForTasks() != nil && w.gone == "" && w.metrics["statefun_timers_ignored_partitions"] == 0 {
				w.checkHorizon(fn, t.Partition, h)
			}
		}
	}
	for _, h := range w.gate.Hindrances(w.name) {
		w.note(h.Kind, h.What, h.Why, h.Advice, cmp.Or(h.Since, &time.Time{}).UnixMilli())
	}
	for _, n := range w.gate.Notes(w.name) {
		w.note(n.Kind, n.What, n.Why, n.Advice, n.Since.UnixMilli())
	}
	w.note(w.gate.AwaitedTables(), w.metrics)
}
