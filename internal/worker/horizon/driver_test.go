package horizon

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/task/timers"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/router"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memstore"
)

// A driver plays Kafka and three workers with real tasks, and prints all that their gates tell. It
// uses only exported methods of Gate, but for the strides, and needs the virtual clock. The seed alone
// decides the trace. So where a task goes through a Go map, it gets no choice: a function has one
// address in each partition, and only one function is slow at a time.
type driver struct {
	*testing.T
	trouble
	mode   mode
	module *module.Module
	out    io.Writer
	random *rand.Rand // nil in a script, where nothing happens by chance

	workers [partitions]*worker
	stores  [partitions]memstore.Store
	ids     [partitions]string
	topics  []string
	logs    map[module.TopicPartition][]logRecord
	offsets map[module.TopicPartition]cluster.Offset
	commits int64
	texts   []string // beside the offsets of partition 0

	records   []*journey
	leftOutAt time.Time // when a worker was last seen to leave something out
	fired     int       // timers
	stride    int64     // the longest that a horizon has had

	latest map[[2]protocol.Address]int64 // the latest time among the messages of a sender for a receiver
}

const partitions = 3

// trouble is what does not work at present.
type trouble struct {
	unread, unlisted, gone string // topics
	throttled              bool   // a limit is why the topic is unread
	slow                   protocol.TypeName
	full                   bool // what the readers say of all functions
	frozen, uncommitted    *worker
	outage, unanswered     bool
	inTransit              bool // messages are on their way between the tasks of a worker
	oldTimestamps          bool
}

type logRecord struct {
	protocol.Envelope
	written      int64
	delayed, row bool
}

// journey is an ingress record with the messages that it leads to.
type journey struct {
	route
	written time.Time
	stops   []stop
	held    int64 // so many of its messages have waited behind barriers
	behind  int64 // the latest time of a message that one of those had to follow, as they have one sender
}

type stop struct {
	partition int32
	reached   bool
	from      module.TopicPartition // with offset, where its message was read, if anywhere
	offset    int64
}

func newDriver(t *testing.T, m mode, wait time.Duration, out io.Writer) *driver {
	d := &driver{
		T: t, mode: m, module: m.module(wait), out: out, topics: []string{"mailbox"},
		logs: map[module.TopicPartition][]logRecord{}, offsets: map[module.TopicPartition]cluster.Offset{},
		latest: map[[2]protocol.Address]int64{},
	}
	for _, r := range m.routes {
		d.topics = append(d.topics, r.source())
	}
	for i := 0; slices.Contains(d.ids[:], ""); i++ {
		d.ids[router.Partition(strconv.Itoa(i), partitions)] = strconv.Itoa(i)
	}
	for p := range int32(partitions) {
		d.workers[p] = newWorker(d, fmt.Sprint("w", p))
		d.workers[p].restore(p)
		d.workers[p].reset()
	}
	return d
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func (d *driver) check(err error) {
	if err != nil {
		d.Fatal(err)
	}
}

func partitionOf(topic string, p int32) module.TopicPartition {
	return module.TopicPartition{Topic: topic, Partition: p}
}

func millisNow() int64 { return time.Now().UnixMilli() }

func (d *driver) note(values ...any) { fmt.Fprintln(d.out, values...) }
func (d *driver) oneIn(n int) bool   { return d.random != nil && d.random.IntN(n) == 0 }

func (d *driver) message(from *protocol.Address, to protocol.TypeName, p int32, payload []byte) protocol.Envelope {
	argument := protocol.AppendTypedValue(nil, "t/bytes", payload)
	return protocol.Envelope{Target: protocol.Address{Type: to, ID: d.ids[p]}, Invocation: protocol.AppendInvocation(nil, from, argument)}
}

// hop returns the message that takes a record to one of its stops.
func (d *driver) hop(from *protocol.Address, record, hop int) protocol.Envelope {
	j := d.records[record]
	return d.message(from, j.path[hop], j.stops[hop].partition, []byte{byte(record >> 8), byte(record), byte(hop)})
}

// hopOf is the reverse of hop. It reports false for a timer.
func hopOf(invocation []byte) (record, hop int, is bool) {
	_, argument, _ := protocol.ParseInvocation(invocation)
	if _, _, b, _ := protocol.ParseTypedValue(argument); len(b) == 3 {
		return int(b[0])<<8 | int(b[1]), int(b[2]), true
	}
	return 0, 0, false
}

// write adds a record to a partition. In a script, all its addresses are in that partition.
func (d *driver) write(r route, p int32) {
	j, tp := &journey{route: r, written: time.Now()}, partitionOf(r.source(), p)
	for range r.path {
		if d.oneIn(2) {
			p = d.random.Int32N(partitions)
		}
		j.stops = append(j.stops, stop{partition: p})
	}
	d.records = append(d.records, j)
	record := logRecord{Envelope: d.hop(nil, len(d.records)-1, 0), written: millisNow(), row: r.table}
	if d.oldTimestamps {
		record.written -= 20_000
	}
	d.logs[tp] = append(d.logs[tp], record)
}

func (d *driver) arrived(e protocol.Envelope, from module.TopicPartition, offset int64, held int) {
	var ahead int64
	if caller, _, _ := protocol.ParseInvocation(e.Invocation); caller != nil {
		way := [2]protocol.Address{*caller, e.Target}
		ahead = d.latest[way]
		d.latest[way] = max(ahead, e.Time)
	}
	if record, hop, is := hopOf(e.Invocation); is {
		s := &d.records[record].stops[hop]
		s.reached, s.from, s.offset = true, from, offset
		if j := d.records[record]; held > 0 {
			j.held, j.behind = j.held+1, max(j.behind, ahead)
		}
	}
}

// checkHorizon is the invariant: while nothing is left out, no horizon or watermark passes a record
// that was written before it and has not reached its address. Once one of its messages was held, a
// record may lose a stride at each stop, and stays behind what the same sender has sent before. A stated
// timersWait also ends the wait for a function, which no metric need show.
func (d *driver) checkHorizon(fn protocol.TypeName, p int32, h timers.Horizon) {
	proven := h.Millis
	if proven == millisNow() || h == timers.Open(proven) { // a recent proof counts as the present
		proven = min(proven, millisNow()-Margin.Milliseconds())
	}
	for _, j := range slices.Backward(d.records) {
		if !j.written.After(d.leftOutAt) {
			return
		}
		awaited := d.mode.awaitedStops(j.route)
		if d.module.Application.TimersWait > 0 {
			awaited = 1
		}
		for hop, s := range j.stops[:awaited] {
			upTo := max(j.written.UnixMilli(), j.behind) + min(j.held, 1)*int64(hop+1)*d.stride
			if !s.reached && s.partition == p && j.path[hop] == fn && upTo < proven {
				d.Fatalf("the horizon of %s in partition %d is %d ms past a record of %s that has not reached it (hop %d, held %d times)",
					fn, p, proven-j.written.UnixMilli(), j.topic, hop, j.held)
			}
		}
	}
}

// checkLoad is the invariant of tables. By time, the watermarks take over from a long load.
func (d *driver) checkLoad(began time.Time) {
	for _, j := range d.records {
		if j.table && !d.mode.byTime && j.written.Before(began) && !j.stops[0].reached {
			d.Fatal("a load has ended before an earlier row has reached its address")
		}
	}
}

func (d *driver) answer(q Question) *Answer {
	all := make([]module.TopicPartition, 0, partitions*(1+len(q.Topics)))
	a := &Answer{Ends: make(map[module.TopicPartition]int64, cap(all)), Outage: d.outage}
	for _, topic := range append([]string{q.Mailbox}, q.Topics...) {
		for p := int32(0); p < partitions && topic != d.gone; p++ {
			tp := partitionOf(topic, p)
			a.Ends[tp], all = int64(len(d.logs[tp])), append(all, tp)
			if d.outage || topic == d.unlisted {
				a.Ends[tp], a.Err = UnknownEnd, errors.New("no leader")
			}
		}
	}
	if q.OfGroup {
		a.Read = positionsOf(q, all, d.offsets)
	}
	return a
}

func (d *driver) tick(length time.Duration) {
	time.Sleep(length)
	d.note("it is", millisNow())
	for _, w := range d.workers {
		if w != d.frozen {
			w.step()
		}
		if w.metrics["statefun_timers_ignored_partitions"] > 0 || d.gone != "" {
			d.leftOutAt = time.Now()
		}
	}
}

// assign gives each partition to a worker. A crash loses what is not committed.
func (d *driver) assign(crash bool, owners ...int) {
	d.note("assign", crash, owners)
	for i, w := range d.workers {
		all := slices.Clone(w.tasks)
		// A reset merges the streams of a reorder buffer in any order, so such a task is restored too.
		w.tasks = slices.DeleteFunc(w.tasks, func(t *task.Task) bool { return crash || owners[t.Partition] != i || buffered(t) > 1 })
		if !crash {
			w.reset()
			w.commit(all)
		}
		w.outbox = nil
	}
	for p, i := range owners {
		if d.workers[i].task(int32(p)) == nil {
			d.workers[i].restore(int32(p))
		}
	}
	for _, w := range d.workers {
		w.reset()
	}
}

func buffered(t *task.Task) (messages int) {
	if t.Ordering.ByTime != nil {
		messages, _ = t.Ordering.ByTime.Buffered()
	}
	return messages
}

// run plays each kind of trouble once, with calm stretches and rebalances in between.
func (d *driver) run(seed uint64) {
	d.random = rand.New(rand.NewPCG(seed, uint64(len(d.mode.name))))
	below := d.random.IntN
	topic := func() string { return d.topics[1+below(len(d.topics)-1)] }
	troubles := []trouble{
		{unread: topic()}, {unread: topic(), throttled: true}, {unread: "mailbox", throttled: true, full: true}, {unlisted: topic()},
		{slow: till}, {slow: quote, full: d.oneIn(2)}, {slow: []protocol.TypeName{order, audit}[seed%2]},
		{frozen: d.workers[below(3)]}, {uncommitted: d.workers[below(3)]}, {outage: true}, {unanswered: true},
		{gone: "orders", oldTimestamps: true},
	}
	for _, i := range d.random.Perm(len(troubles)) {
		d.trouble = trouble{}
		d.play(14, 120)
		d.trouble = troubles[i]
		d.play(22, []int{150, 500, 1300}[below(3)])
		switch below(8) {
		case 0:
			d.assign(d.oneIn(2), 0, 0, 0)
		case 1:
			d.assign(d.oneIn(2), below(3), below(3), below(3))
		case 2:
			d.assign(d.oneIn(2), d.random.Perm(3)...)
		case 3:
			d.reload()
		}
		d.play(3, 200)
	}
}

// reload adds a target to the first topic, which changes the lanes.
func (d *driver) reload() {
	d.module = d.mode.module(d.module.Application.TimersWait)
	first := &d.module.Ingresses[0].Topics[0]
	first.Targets = append(slices.Clone(first.Targets), function(fmt.Sprint("new", d.random.IntN(2))))
	d.leftOutAt = time.Now() // the last texts are by the measures of the former module
	d.assign(false, 0, 1, 2)
}

func (d *driver) play(ticks, longestMillis int) {
	for range ticks {
		if d.oneIn(2) {
			d.write(d.mode.routes[d.random.IntN(len(d.mode.routes))], d.random.Int32N(partitions))
		}
		d.tick(time.Duration(1+d.random.IntN(longestMillis)) * time.Millisecond)
	}
}
