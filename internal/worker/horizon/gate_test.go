package horizon

import (
	"log/slog"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/task/eventtime"
	"github.com/statefun-kafka/statefun-kafka/internal/task/states"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/reading"
	"github.com/statefun-kafka/statefun-kafka/module"
)

var order, till, audit = function("order"), function("till"), function("audit")

func function(name string) protocol.TypeName { return protocol.TypeName{Namespace: "t", Name: name} }

func shop() *module.Module {
	return &module.Module{Ingresses: []module.Ingress{{Topics: []module.IngressTopic{
		{Topic: "orders", Targets: []protocol.TypeName{order}},
		{Topic: "payments", Targets: []protocol.TypeName{till}, Reaches: []protocol.TypeName{order}},
		{Topic: "prices", Targets: []protocol.TypeName{audit}, First: true},
	}}}}
}

// pair is a group of two workers with a partition each, and what Kafka would have of them.
type pair struct {
	*testing.T
	near, far *member
	ends      map[module.TopicPartition]int64
	offsets   map[module.TopicPartition]cluster.Offset
	now       time.Time
}

// member is a gate with one task. It stands in for all else that a worker has.
type member struct {
	*Gate
	group     *pair
	task      *task.Task
	throttled map[*task.Source]bool
	found     func(reading.Preview)
}

func (*member) Direct(int32) bool                                            { return true }
func (*member) Sort(_, _ func(protocol.Envelope) bool)                       {}
func (*member) Realign(int)                                                  {}
func (*member) InTransit() bool                                              { return false }
func (*member) IsFullOf(protocol.TypeName) bool                              { return false }
func (*member) Get([]byte) ([]byte, error)                                   { return nil, nil }
func (*member) Scan(_, _ []byte, _ int, _ func(_, _ []byte) error) error     { return nil }
func (*member) ScanBack(_, _ []byte, _ int, _ func(_, _ []byte) error) error { return nil }
func (m *member) Throttled() map[*task.Source]bool                           { return maps.Clone(m.throttled) }

func (m *member) PreviewMailboxes(_ map[int32]int64, found func(reading.Preview)) func() {
	m.found = found
	return func() {}
}

// sender has the method that a member cannot have beside that of its gate.
type sender struct{ *member }

func (sender) Reset() {}

func newPair(t *testing.T, of *module.Module) *pair {
	p := &pair{T: t, ends: map[module.TopicPartition]int64{}, offsets: map[module.TopicPartition]cluster.Offset{}, now: time.Now()}
	p.near, p.far = p.join(0, of), p.join(1, of)
	return p
}

func (p *pair) join(partition int32, of *module.Module) *member {
	m := &member{group: p, throttled: map[*task.Source]bool{}}
	m.task = task.New(task.Config{Partition: partition, Store: m, Registry: states.NewRegistry(), Ready: func(*task.Queue) {}, Held: func(int64) {}})
	p.check(m.task.Timers.Rewind())
	for _, topic := range []string{"mailbox", "orders", "payments", "prices"} {
		s := task.NewSource(topic, partition, [16]byte{}, state.Progress{})
		s.Ingress, p.ends[module.TopicPartition{Topic: topic, Partition: partition}] = topic != "mailbox", 0
		m.task.AddSource(s)
	}
	m.Gate = New(Config{
		Mailbox: "mailbox", Partitions: 2, Look: p.answer, LookAtTables: p.answer, Sender: sender{m}, Readers: m, Log: slog.New(slog.DiscardHandler),
		Metrics: NewMetrics(func(name, _ string) prometheus.Gauge { return prometheus.NewGauge(prometheus.GaugeOpts{Name: name}) },
			func(name, _ string) prometheus.Counter {
				return prometheus.NewCounter(prometheus.CounterOpts{Name: name})
			}),
	})
	p.check(m.Reset(of, []*task.Task{m.task}, p.now))
	m.commit()
	return m
}

func (p *pair) check(err error) {
	if err != nil {
		p.Fatal(err)
	}
}

func (p *pair) answer(q Question, done func(*Answer)) {
	a := &Answer{Ends: maps.Clone(p.ends)}
	maps.DeleteFunc(a.Ends, func(tp module.TopicPartition, _ int64) bool {
		return tp.Topic != q.Mailbox && !slices.Contains(q.Topics, tp.Topic)
	})
	a.Read = positionsOf(q, slices.Collect(maps.Keys(a.Ends)), p.offsets)
	done(a)
}

func (m *member) step() {
	m.group.now = m.group.now.Add(slowestLooks)
	m.Begin(m.group.now)
	_, err := m.Proceed(m.group.now)
	m.group.check(err)
}

func (m *member) commit() {
	m.step()
	m.task.Cut("w/1", m.group.now)
	m.Cut(m.task)
	for _, s := range m.task.Sources() {
		text := transaction.Metadata{Transaction: "w/1", Producer: "app-w-0", Reading: m.Reading(m.task, s)}.String()
		m.group.offsets[m.at(s.Topic)] = cluster.Offset{At: s.Written(), Metadata: text}
	}
	m.task.Committed()
}

func (m *member) at(topic string) module.TopicPartition {
	return module.TopicPartition{Topic: topic, Partition: m.task.Partition}
}

// write adds a record to the member's partition of a topic.
func (m *member) write(topic string) { m.group.ends[m.at(topic)]++ }

// read takes in the next record of a topic. Only rows are for audit.
func (m *member) read(topic string, fn protocol.TypeName) {
	s, _ := m.source(m.at(topic))
	r := &reading.Record{Offset: s.Next(), Messages: 1, Target: m.task.Partition, Row: fn == audit}
	m.Read(m.task, s, m.group.now)
	m.Admit(&reading.Feed{Task: m.task, Source: s}, r, []protocol.Envelope{{Target: protocol.Address{Type: fn, ID: "a"}}}, m.group.now.UnixMilli())
}

func (m *member) process(fn protocol.TypeName) {
	_, err := m.task.Skip(protocol.Address{Type: fn, ID: "a"}, m.group.now)
	m.group.check(err)
}

// endsWith checks that something is proven after the last of some steps, and no sooner.
func (p *pair) endsWith(isProven func() bool, steps ...func()) {
	p.Helper()
	for i, step := range steps {
		if isProven() {
			p.Fatalf("it is proven before step %d", i)
		}
		step()
	}
	if !isProven() {
		p.Fatal("it is not proven in the end")
	}
}

func (m *member) hasHorizon(fn protocol.TypeName) func() bool {
	return func() bool {
		l := m.lanes[m.Lane(fn)]
		m.step()
		m.look([]*series{l})
		return l.proven != nil
	}
}

func (m *member) hasLoaded() func() bool {
	m.Load(make(chan struct{}), time.Time{})
	return func() bool { m.step(); return len(m.tables.loads) == 0 }
}

func TestAHorizonFollowsARecordThroughTheMailbox(t *testing.T) {
	p := newPair(t, shop())
	p.far.write("orders")
	p.far.write("prices") // for another function
	p.endsWith(p.near.hasHorizon(order),
		func() { p.far.read("orders", order) },
		func() { p.far.commit(); p.near.write("mailbox") },
		func() { p.near.read("mailbox", order); p.near.commit() })
}

func TestAHorizonWaitsUntilTheFunctionInBetweenHasProcessed(t *testing.T) {
	for _, topic := range []string{"payments", "mailbox"} {
		p := newPair(t, shop())
		p.far.write(topic)
		p.endsWith(p.near.hasHorizon(order), func() { p.far.read(topic, till) }, p.far.commit, func() { p.far.process(till) }, p.far.commit)
	}
}

func TestAnOlderOwnerCountsByItsOffsets(t *testing.T) {
	p := newPair(t, shop())
	commit := func(topic string) func() {
		p.far.write(topic)
		return func() {
			p.offsets[p.far.at(topic)] = cluster.Offset{At: 1, Metadata: transaction.Metadata{Transaction: "w/2", Producer: "p"}.String()}
		}
	}
	p.endsWith(p.near.hasHorizon(order), commit("payments"))
	p.endsWith(p.near.hasLoaded(), commit("prices"), commit("mailbox"))
}

func TestALoadWaitsOnlyForTheRowsOfAMailbox(t *testing.T) {
	p := newPair(t, shop())
	p.near.write("prices")
	for range 3 { // a message that is never done, a row, and a message that is never read
		p.far.write("mailbox")
	}
	p.endsWith(p.near.hasLoaded(),
		func() { p.near.read("prices", audit); p.near.process(audit); p.near.commit() },
		func() {
			p.far.read("mailbox", order)
			p.far.throttled[p.far.mailboxOf(p.far.task)] = true
			p.far.commit()
		},
		func() { p.far.found(reading.Preview{Partition: 1, End: 3, RowsEnd: 2}); p.far.commit() },
		func() { p.far.read("mailbox", audit); p.far.commit() },
		func() { p.far.process(audit) },
		p.far.commit)
}

func TestAWatermarkWaitsForTheSendersOfAnotherWorker(t *testing.T) {
	m := shop()
	m.Application.BacklogOrder, m.Application.Limits.ReadBudgetBytes = module.BacklogOrderTime, 1<<20
	p := newPair(t, m)
	p.far.write("payments")
	written := p.now.UnixMilli()
	hasPassed := func() bool {
		for range 3 {
			p.far.commit()
			p.near.commit()
		}
		return p.near.timed.flows[p.near.Lane(order)].records.millis > written
	}
	p.endsWith(hasPassed, func() { p.far.read("payments", till) }, func() { p.far.process(till) })
}

func TestAPartitionWithoutTimestampsThatIsAlwaysBehindMovesWithTheLooks(t *testing.T) {
	r := reached{millis: eventtime.None}
	for look := int64(1); look <= 5; look++ {
		r.update(10*(look-1), eventtime.Unknown, 10*look, 1000*look)
	}
	if r.millis != 4000 {
		t.Errorf("it has reached the time %d", r.millis)
	}
}

func TestAHorizonDoesNotWaitForTheFunctionsBehindItsOwn(t *testing.T) {
	m, mailer := shop(), function("mailer")
	m.Ingresses[0].Topics[1].Reaches = []protocol.TypeName{order, mailer}
	p := newPair(t, m)
	p.far.write("mailbox")
	p.endsWith(p.near.hasHorizon(order), func() { p.far.read("mailbox", mailer) }, p.far.commit)
}

func TestTwoSendersWithOneIDAreMerged(t *testing.T) {
	m := shop()
	m.Application.BacklogOrder = module.BacklogOrderTime
	g, streams := newPair(t, m).near, map[string]bool{}
	for _, fn := range []protocol.TypeName{till, audit} {
		invocation := protocol.AppendInvocation(nil, &protocol.Address{Type: fn, ID: "a"}, nil)
		sender, _ := g.timed.sortedSender(&protocol.Envelope{Target: protocol.Address{Type: order, ID: "a"}, Invocation: invocation})
		streams[sender] = true
	}
	if len(streams) != 2 {
		t.Errorf("they share a stream: %v", streams)
	}
}
