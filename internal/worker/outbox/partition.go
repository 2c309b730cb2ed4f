package outbox

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff/retried"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// Needs is what a worker gives its outboxes.
type Needs struct {
	Application  string                 // its id, with which the ids of rows begin
	Destinations map[string]Destination // that the module has, by the name that their rows have
	MostRows     int                    // that may wait for all of them before reading has to wait too
	MostBytes    int64
	Post         func(f func()) // runs f on the worker's loop
	Spawn        func(f func()) // runs f on a goroutine that the worker waits for
	// Refused takes a row that its target refuses for good, in the transaction that removes it.
	Refused func(partition int32, target string, r Result)
	// MarkOf returns the mark of a row, see Withdraw; nil: no row has one. Any goroutine may call it.
	MarkOf func(sender string, payload []byte) Mark
	// Write puts a record into the transaction that removes its row.
	Write func(*kgo.Record)
	// Reply takes the message that a target answers with, in the transaction that removes its row.
	Reply   func(partition int32, e protocol.Envelope)
	Failed  func(err error) // ends the loop; called on it
	Metrics *Metrics
	Log     *slog.Logger
}

// Destination is an egress or a sink of the module, or a topic of the application itself for which records are held back.
type Destination struct {
	// Open returns its target. It is called once, when there is the first row.
	Open func() (Target, error)
	// ForLane returns what the lane of a partition uses in place of that target. It may be nil.
	ForLane func(partition int32, t Target) Target
	// NewDeliverer returns the Deliverer for the rows of a partition, in place of Open and a Lane. Such a target has a limit of its own.
	NewDeliverer func(Config) Deliverer
	// Cluster is the address of an egress' cluster; empty: it is a sink.
	Cluster string
	// Shown is set when its metrics show that nothing waits, also before there is a row.
	Shown bool
	// Retries gets the failures of its lanes. It is nil for a destination that reports its problems itself.
	Retries retried.Reporter
	// Taken is set for records that are held back: the target only says that they can go on, and Taken puts one into the transaction that
	// removes its row. They count for no limit: reading would wait for a topic that only some records need.
	Taken func(partition int32, r Result)
}

// Partitions has the outboxes of the partitions that a worker owns. Only the worker's loop touches it and them.
type Partitions struct {
	Needs
	open     map[int32]*Partition
	targets  map[string]Target // that are open
	held     waiting           // by all partitions, for targets that count for the limits
	settled  []*settled        // that were not taken in yet
	missing  map[string]bool   // targets that the module does not have, of which the log has told
	stopping bool
}

// New returns a worker's outboxes, of which none is open.
func New(n Needs) *Partitions {
	return &Partitions{Needs: n, open: map[int32]*Partition{}, targets: map[string]Target{}, missing: map[string]bool{}}
}

// Partition is the outbox of one partition.
type Partition struct {
	all    *Partitions
	id     int32
	source Source
	ids    string          // what the ids of its rows begin with
	boxes  map[string]*box // by target
	ctx    context.Context // of their deliveries
	end    context.CancelFunc

	put        bool // rows were put since the last cut
	committing bool // and into the transaction that runs

	removed  []func() // to be told when the next transaction is committed
	removing []func() // and the one that runs
}

// Source is the partition whose rows an outbox has.
type Source struct {
	Store Store // with what is committed
	Rows  Rows
	// Running is false while the partition takes no rows, since it is being given away.
	Running func() bool
}

// Rows collects the rows of the next transaction.
type Rows interface {
	// Number returns a higher number each time.
	Number() uint64
	// Put puts a row, or removes it when it has no value.
	Put(state.Row)
}

// waiting counts rows that are in the outbox, or whose removal is not committed.
type waiting struct {
	rows  int
	bytes int64
}

func (h *waiting) add(rows int, bytes int64) { h.rows, h.bytes = h.rows+rows, h.bytes+bytes }

// box is what one partition has for one target.
type box struct {
	waiting
	lane      Deliverer // nil while there is nothing to deliver
	inherited uint64    // see Config
	stranded  time.Time // when the first row was put, if the module lacks the target
	marks     map[Mark]marked
	newest
}

// settled is what became of rows of one lane, which waits until the loop has taken it in.
type settled struct {
	partition *Partition
	target    string
	results   []Result
	taken     chan struct{}
}

// Open finds what a partition has in its outbox, which its last owner has left or an abort sends back, and begins to deliver
// it. Deliveries end with ctx.
func (o *Partitions) Open(ctx context.Context, id int32, s Source) (*Partition, error) {
	before := o.open[id] // it is there after an abort
	before.Close()
	p := &Partition{all: o, id: id, source: s, ids: fmt.Sprintf("%s/%s/%d", o.Application, unique(), id), boxes: map[string]*box{}}
	p.ctx, p.end = context.WithCancel(ctx)
	o.open[id] = p
	from, to := state.KindRange(state.KindOutbox)
	err := s.Store.Scan(from, to, 0, func(key, value []byte) error {
		target, seq, err := state.ParseOutboxKey(key)
		if err != nil {
			return err
		}
		row, _ := state.ParseOutbox(value) // a row that cannot be read is kept all the same, without an age
		p.count(target, rowsOf(row.Payload), int64(len(key)+len(value)))
		p.noteMark(target, &Item{Seq: seq, Bytes: len(key) + len(value), Outbox: row})
		if before == nil || before.boxes[target] != nil && seq < before.boxes[target].inherited {
			p.boxes[target].inherited = seq + 1
		}
		if _, known := o.Destinations[target]; !known && p.boxes[target].stranded.IsZero() {
			p.boxes[target].stranded = row.Since
		}
		return nil
	})
	if err != nil {
		return p, fmt.Errorf("partition %d: restore the outbox: %w", id, err)
	}
	return p, p.deliver()
}

// unique is a part of ids that no other call gives. The numbers of rows follow the changelog, so they come again when that has lost its
// end, or when another one takes its place: a reader that ignores ids it has seen would miss the records that get them then.
func unique() string {
	random := make([]byte, 8)
	_, _ = rand.Read(random) // it never fails
	return hex.EncodeToString(random)
}

// Close ends the deliveries of a partition, if it has an outbox. What is on its way may arrive all the same, and again from
// the next owner.
func (p *Partition) Close() {
	if p == nil || p.all.open[p.id] != p {
		return
	}
	p.end()
	for target, b := range p.boxes {
		if p.all.counts(target) {
			p.all.held.add(-b.rows, -b.bytes)
		}
	}
	delete(p.all.open, p.id)
}

// Put puts what a function sends to a target into the next transaction.
func (p *Partition) Put(now time.Time, sender, target string, payload []byte) {
	seq := p.source.Rows.Number()
	item := Item{Seq: seq, Outbox: state.Outbox{Since: now, ID: fmt.Sprintf("%s/%d", p.ids, seq), Sender: sender, Payload: payload}}
	row := state.Row{Key: state.OutboxKey(target, seq), Value: state.AppendOutbox(nil, item.Outbox)}
	item.Bytes = len(row.Key) + len(row.Value)
	p.source.Rows.Put(row)
	p.count(target, rowsOf(payload), int64(item.Bytes))
	p.noteMark(target, &item)
	p.boxes[target].keep(item)
	p.put = true
}

// count notes rows that were added, or removed when negative.
func (p *Partition) count(target string, rows int, bytes int64) {
	b := p.boxes[target]
	if b == nil {
		b = &box{marks: map[Mark]marked{}}
		p.boxes[target] = b
	}
	b.add(rows, bytes)
	if p.all.counts(target) {
		p.all.held.add(rows, bytes)
	}
}

// Has reports whether there are rows for a target.
func (p *Partition) Has(target string) bool {
	b := p.boxes[target]
	return b != nil && b.rows > 0
}

// Waits is how many rows there are for a target, and since when the oldest waits.
func (p *Partition) Waits(target string) (rows int, since time.Time) {
	b := p.boxes[target]
	if b == nil {
		return 0, since
	}
	if b.lane != nil {
		since, _ = b.lane.Oldest()
	}
	return b.rows, since
}

// oldest is when the first row was put that waits; false when none does.
func (b *box) oldest() (time.Time, bool) {
	if b.rows == 0 && !b.stranded.IsZero() { // They were all withdrawn.
		return time.Time{}, false
	}
	if b.lane == nil {
		return b.stranded, !b.stranded.IsZero()
	}
	return b.lane.Oldest()
}

// Cut is called when what was collected becomes a transaction. One runs at a time.
func (p *Partition) Cut() {
	p.committing, p.put = p.put, false
	p.removing, p.removed = p.removed, nil
}

// Committed delivers the rows that the transaction of the last cut has brought, and tells of those that it has removed.
func (p *Partition) Committed() {
	for _, tell := range p.removing {
		tell()
	}
	p.removing = nil
	if !p.committing {
		return
	}
	p.committing = false
	if err := p.deliver(); err != nil {
		p.all.Failed(err)
	}
}

// deliver wakes a lane for each target for which rows are committed.
func (p *Partition) deliver() error {
	for name, b := range p.boxes {
		if b.lane == nil && b.rows > 0 && !p.all.stopping {
			if err := p.openLane(name, b); err != nil {
				return err
			}
		}
		if b.lane != nil {
			b.lane.Wake()
		}
	}
	return nil
}

// openLane begins to deliver to a target. If the module lacks the target, rows can still be withdrawn.
func (p *Partition) openLane(name string, b *box) error {
	all, ctx := p.all, p.ctx
	var target Target
	newDeliverer := all.Destinations[name].NewDeliverer
	if newDeliverer == nil {
		open, err := all.target(name)
		switch {
		case open != nil:
			target, newDeliverer = open, func(c Config) Deliverer { return NewLane(c) }
			if forLane := all.Destinations[name].ForLane; forLane != nil {
				target = forLane(p.id, open)
			}
		case err != nil || len(b.marks) == 0:
			return err
		default:
			newDeliverer = func(c Config) Deliverer {
				return &sweeper{Config: c, markOf: all.MarkOf, since: b.stranded, woken: make(chan struct{}, 1), waiting: map[Mark][]Result{}}
			}
		}
	}
	b.lane = newDeliverer(Config{
		Partition: p.id, Target: name, Store: p.source.Store, Deliver: target, Inherited: b.inherited, Metrics: all.Metrics, Logger: all.Log,
		Retries: all.Destinations[name].Retries,
		Settled: func(ctx context.Context, results []Result) {
			s := &settled{p, name, results, make(chan struct{})}
			all.Post(func() { all.settled = append(all.settled, s) })
			select {
			case <-s.taken:
			case <-ctx.Done():
			}
		},
		Failed: func(err error) { all.Post(func() { all.Failed(err) }) },
	})
	all.Spawn(func() { b.lane.Run(ctx) })
	return nil
}

// TakeSettled removes rows that were delivered or refused, for as long as the next transaction has room.
func (o *Partitions) TakeSettled(full func() bool) {
	for len(o.settled) > 0 && !full() {
		s := o.settled[0]
		o.settled = o.settled[1:]
		s.partition.settle(s)
		close(s.taken)
	}
}

func (p *Partition) settle(s *settled) {
	if p.all.open[p.id] != p || !p.source.Running() {
		return // they are delivered again, under the same ids
	}
	taken := p.all.Destinations[s.target].Taken
	if taken != nil {
		s.results = p.boxes[s.target].catchUp(s.results)
	}
	for _, r := range s.results {
		p.source.Rows.Put(state.Row{Key: state.OutboxKey(s.target, r.Seq)})
		p.count(s.target, -1, -int64(r.Bytes))
		if r.Mark != (Mark{}) {
			r.Parts = append(r.Parts, p.boxes[s.target].unmark(r.Mark)...)
		}
		for _, part := range r.Parts {
			p.source.Rows.Put(state.Row{Key: state.OutboxKey(s.target, part.Seq)})
			p.count(s.target, 0, -int64(part.Bytes))
		}
		if r.Reply != nil {
			p.all.Reply(p.id, *r.Reply)
		}
		if r.Removing != nil {
			r.Removing()
		}
		if r.Removed != nil {
			p.removed = append(p.removed, r.Removed)
		}
		switch {
		case r.Refusal != nil:
			p.all.Refused(p.id, s.target, r)
		case r.record != nil:
			p.all.Write(r.record)
		case taken != nil:
			taken(p.id, r)
		}
	}
}
