package task

import (
	"bytes"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task/states"
	"github.com/statefun-kafka/statefun-kafka/internal/task/timers"
)

// A driver plays the worker of one task with small limits, and prints all that the task tells it. The
// seed alone decides the trace. So where a task goes through a Go map, the driver gives it no choice.
type driver struct {
	t       *testing.T
	out     io.Writer
	random  *rand.Rand
	seed    uint64
	now     int64
	texts   int
	windows bool // its timers are those of windows
	ending  bool // nothing new begins, and nothing fails

	store     *renamingDisk
	topics    [3][][]protocol.Envelope // two of ingresses, and the mailbox
	stamps    [3]int64                 // of the last record of each topic
	done      []string                 // the texts of finished messages
	doneAtCut int
	doneKept  int // so many of done are committed

	registry *states.Registry
	lasting  bool // the functions declare no expiration
	unserved bool // no endpoint serves loneAddress

	task    *Task
	gate    testGate
	sources []*Source
	held    int64
	ready   []*Queue
	calls   []*Call
	awaited *Awaited
	commit  []func() // the remaining steps of the transaction
	search  []func() // the remaining steps of the sweep of maps
}

var (
	busyAddress     = address("f/a")
	loneAddress     = address("h/c") // the only one of its function
	drivenAddresses = []protocol.Address{busyAddress, address("g/a"), address("f/b"), loneAddress, address("g/b")}
)

func newDriver(t *testing.T, mode string, seed uint64, out io.Writer) *driver {
	d := &driver{t: t, out: out, random: rand.New(rand.NewPCG(seed, 1)), seed: seed, now: 1_000_000}
	d.store, d.gate = &renamingDisk{newDisk(), map[string]string{}}, testGate{mode: mode, printf: d.printf}
	for i := range d.stamps {
		d.stamps[i] = d.now - int64(seed%3)*5000
	}
	d.restore()
	return d
}

func (d *driver) printf(format string, args ...any) { fmt.Fprintf(d.out, format+"\n", args...) }
func (d *driver) note(values ...any)                { fmt.Fprintln(d.out, values...) }
func (d *driver) below(n int) int                   { return d.random.IntN(n) }
func (d *driver) oneIn(n int) bool                  { return !d.ending && d.below(n) == 0 }
func (d *driver) clock() time.Time                  { return time.UnixMilli(d.now).UTC() }
func (d *driver) text(kind string) string           { d.texts++; return fmt.Sprint(kind, d.texts) }

// anyAddress prefers the first addresses, so that these get long queues.
func (d *driver) anyAddress() protocol.Address { return drivenAddresses[min(d.below(5), d.below(5))] }

func (d *driver) check(err error) {
	if err != nil {
		d.t.Helper()
		d.t.Fatal(err)
	}
}

func (d *driver) run() {
	steps := []func(){
		d.read, d.read, d.read, d.take, d.take, d.take, d.take, d.answer, d.answer, d.answer, d.answer, d.fire, d.fire, d.prove, d.prove,
		d.wait, d.wait, d.stepCommit, d.stepCommit, d.sweep, d.sweep, d.relieve, d.operate, d.askAsWebClient, d.disturb,
	}
	for range 6 { // Each seed has other steps that are frequent.
		steps = append(steps, steps[d.below(len(steps))])
	}
	for range 600 {
		steps[d.below(len(steps))]()
		d.note("next", d.task.NextMillis(), "held", d.held, "touched", d.task.Rows.Touched())
	}
	d.finish()
}

// restore loses what is not committed, and sometimes the process too.
func (d *driver) restore() {
	if d.task != nil {
		d.task.Release()
	}
	if d.registry == nil || d.oneIn(2) {
		d.registry, d.lasting = states.NewRegistry(), d.oneIn(8)
	}
	if d.seed%4 == 0 {
		d.registry.ExpectForgetting()
	}
	d.note("restore", d.held)
	d.sources, d.ready, d.calls, d.commit, d.search, d.done, d.awaited = nil, nil, nil, nil, nil, d.done[:d.doneKept], NewAwaited()
	small := limits{
		timers: timers.Limits{InMemory: 2, Parked: 2 + int(d.seed%25), Indexed: 2 + int(d.seed%11), Skipped: 3, Backlog: 2},
		states: states.Limits{Swept: 3, SweptEntries: 2},

		searchedForOwn: 3, restored: 2, restoredBytes: 1000,
		messages: 3, kept: 1, addresses: 1,
	}
	d.task = New(Config{
		Store: d.store, Registry: d.registry, Ready: d.onReady, Held: func(n int64) { d.held += n }, WebChanged: d.noteWeb,
		Undeclared:        func(fn protocol.TypeName, name string) { d.note("undeclared", fn, name) },
		FiredBeforeForget: func(a protocol.Address) { d.note("fired before forget", a) },
	})
	d.task.limits = small
	d.check(d.task.Restore(d.store.disk.end))
	for i := range int32(len(d.topics)) {
		p, _, err := Progress(d.store, "in", i)
		d.check(err)
		s := NewSource("in", i, [16]byte{1}, p)
		s.Ingress, d.sources = i < 2, append(d.sources, s)
		d.task.AddSource(s)
	}
	d.gate.task = d.task
	d.attach()
}

// attach also finds the held messages and raises the barriers, as a worker's gate does.
func (d *driver) attach() {
	d.check(d.gate.attach())
	d.check(d.task.Timers.CountHeld(d.now))
	if d.gate.mode == inArrivalMode {
		indirect := [][]bool{nil, {false, true}, {true, true}}[d.seed/3%3]
		d.check(d.task.Ordering.UseBarriers(indirect, func(string) bool { return true }, d.now))
	}
}

func (d *driver) onReady(q *Queue) {
	d.note("ready", q.Address(), q.Waiting(), q.Fresh(), q.Suspect())
	if d.unserved && q.Address() == loneAddress {
		d.task.Queues.Shelve(q)
	} else {
		d.ready = append(d.ready, q)
	}
}

// reroute gives loneAddress another endpoint, or none.
func (d *driver) reroute(unserved bool) {
	d.unserved, d.ready = unserved, slices.DeleteFunc(d.ready, func(q *Queue) bool { return q.Address() == loneAddress })
	d.task.Queues.Reroute(func(fn protocol.TypeName) bool { return fn == loneAddress.Type })
}

func (d *driver) disturb() {
	switch d.below(12) {
	case 0, 1:
		d.restore()
	case 2:
		d.reroute(!d.unserved)
	case 3:
		d.reload()
	case 4:
		d.now += []int64{3000, 3000, 6000, 6000, 70_000, 90_000_000}[d.below(6)] // an outage
	case 5, 6, 7:
		d.commitAll()
	default:
		d.inspect()
	}
}

// reload attaches the gate anew. That merges the streams of the buffer in any order, so the buffer
// overflows first.
func (d *driver) reload() {
	for d.buffered() > 1 {
		d.task.Ordering.ByTime.Overflow()
	}
	d.awaited = NewAwaited()
	d.attach()
	if d.gate.mode == inTimeMode {
		d.task.Ordering.ByTime.ReleaseUnsorted(func(protocol.Envelope) bool { return false }, d.now)
	}
}

func (d *driver) buffered() int {
	if d.gate.mode != inTimeMode {
		return 0
	}
	messages, size := d.task.Ordering.ByTime.Buffered()
	d.note("buffered", messages, size)
	return messages
}

func (d *driver) wait() {
	d.now += int64(d.below(500))
	d.note("it is", d.now)
	d.task.Queues.Resume(d.now, 1+d.below(3))
}

func (d *driver) fire() {
	must(d.gate.fire(d.now, 1+d.below(6)))
	if d.gate.mode == inArrivalMode {
		d.check(d.task.Ordering.WatchBarriers(d.now))
	}
}

func (d *driver) prove() {
	lane, upTo, returned := d.below(2), d.now, int64(NoCycle)
	if d.gate.mode == inTimeMode && !d.ending {
		upTo = min(d.stamps[0], d.stamps[1])
		earliest := d.task.Ordering.ByTime.Earliest(lane, d.clock())
		if d.seed%5 < 2 {
			returned = min(upTo-300, earliest)
		}
		d.note("earliest", earliest, d.task.Ordering.ByTime.Released(lane), d.task.Ordering.ByTime.WaitsForCycle(lane))
	}
	d.note("prove", lane, upTo, returned, d.task.Timers.HoldsLane(lane))
	d.gate.prove(lane, upTo, returned, d.now)
}

// read writes a record to a topic, and hands in all that the task has not read of that topic.
func (d *driver) read() {
	i := d.below(len(d.topics))
	if !d.ending {
		d.produce(i)
	}
	s := d.sources[i]
	for offset := s.Next(); offset < int64(len(d.topics[i])); offset++ {
		envelopes := slices.Clone(d.topics[i][offset])
		d.note("read", i, offset, s.Fresh(offset))
		switch {
		case s.Ingress || offset%4 < 2:
			d.gate.arrive(s, offset, envelopes, d.now)
		case offset%4 == 2:
			d.task.Arrive(s, offset, envelopes, d.now)
		default:
			d.task.ArriveDelayed(s, offset, envelopes[0], d.now)
		}
		s.Pass(offset + 1)
	}
}

func (d *driver) produce(topic int) {
	d.stamps[topic] = min(d.now, max(d.stamps[topic], d.now-15_000)+int64(d.below(1400)))
	envelopes := []protocol.Envelope{newMessage(d.anyAddress(), nil, d.text("record"))}
	switch e := &envelopes[0]; {
	case !d.sources[topic].Ingress && d.oneIn(3): // Another partition has passed a record on.
		*e = (&Origin{Topic: "far", Offset: int64(d.below(100))}).AppendTo(*e)
	case !d.sources[topic].Ingress:
		*e = d.message(address("g/far"), e.Target, "mail")
	case d.oneIn(8):
		envelopes = append(envelopes, newMessage(d.anyAddress(), nil, d.text("record")))
	case d.oneIn(12):
		envelopes = nil
	}
	for i := range envelopes {
		envelopes[i].Time = d.stamps[topic]
	}
	d.topics[topic] = append(d.topics[topic], envelopes)
}

// message returns a message of a function. A cut goes through the queues with messages beside them in
// any order. Only a message with a sender can wait there, so by time only one address gets those.
func (d *driver) message(from, to protocol.Address, kind string) protocol.Envelope {
	if d.gate.mode == inTimeMode && to != busyAddress {
		return newMessage(to, nil, d.text(kind))
	}
	return newMessage(to, &from, d.text(kind))
}

// stepCommit cuts, stores the rows, or tells the task of that.
func (d *driver) stepCommit() {
	if nextStep(&d.commit) {
		return
	}
	collected, size := d.task.Collected()
	waiting, spared := d.task.Queues.Fresh()
	d.note("cut", collected, size, waiting, spared)
	var cut []state.Row
	for _, r := range d.task.Cut("w/1", d.clock()).Rows {
		r = d.store.swapRow(r)
		d.printf("row %d %q %t %q", len(r.Key), bytes.TrimRight(r.Key, "\x00"), r.Value != nil, r.Value)
		cut = append(cut, r)
	}
	d.doneAtCut = len(d.done)
	d.commit = []func(){func() { d.check(d.store.disk.apply(cut)); d.doneKept = d.doneAtCut }, d.task.Committed}
}

// nextStep takes the first of some steps, and reports whether there was one.
func nextStep(steps *[]func()) bool {
	if len(*steps) == 0 {
		return false
	}
	(*steps)[0]()
	*steps = (*steps)[1:]
	return true
}

func (d *driver) commitAll() {
	for range len(d.commit) + 3 {
		d.stepCommit()
	}
	d.check(invariants(d.task, d.store.disk, d.held))
}

func (d *driver) sweep() {
	d.note("sweep", must(d.task.States.Sweep(d.clock())))
	d.note(d.task.States.NextExpiry())
	if nextStep(&d.search) {
		return
	}
	if s := d.task.States.SearchMaps(d.clock(), d.below(4)); s != nil {
		d.search = []func(){s.Run, func() { d.note("swept entries", must(d.task.States.SweepMaps(s, d.clock()))) }}
	}
}

// relieve moves messages to disk, as a worker does whose memory or window is full.
func (d *driver) relieve() {
	switch n := d.below(7); {
	case n == 0:
		d.task.Queues.LimitCopies([]int{1, 3, 1000}[d.below(3)], 1<<20, time.Duration(d.below(2))*time.Second)
	case n == 1:
		d.note("unblock", d.task.Queues.Unblock(d.sources[d.below(3)], d.below(3), 5, d.now-1000))
	case n == 2 && len(d.ready) > 0:
		d.note("hold", d.task.Queues.Hold(d.ready[len(d.ready)-1]))
	case n == 3 && len(d.ready) > 0:
		d.task.Queues.Keep(d.ready[0])
	case n == 4 && d.buffered() > 0:
		d.task.Ordering.ByTime.Overflow()
	default:
		d.note("spill", d.task.Queues.SpillOldest(500, nil))
	}
}

// finish lets all messages and timers end. Then each record must have been done exactly once.
func (d *driver) finish() {
	d.ending = true
	d.reroute(false)
	for _, a := range drivenAddresses {
		d.task.Queues.Unpause(a)
	}
	for round := 0; round < 3 || !d.isEmpty(); round++ {
		if round == 200 {
			d.inspect()
			d.t.Fatal("messages or timers wait for ever")
		}
		for _, step := range slices.Repeat([]func(){d.read, d.wait, d.prove, d.fire, d.take, d.answer, d.take, d.answer, d.sweep}, 3) {
			step()
		}
		d.commitAll()
	}
	times := map[string]int{}
	for _, text := range d.done {
		times[text]++
	}
	for _, e := range slices.Concat(slices.Concat(d.topics[:]...)...) {
		if text := textOf(e.Invocation); times[text] != 1 {
			d.t.Errorf("%s was done %d times", text, times[text])
		}
	}
}

func (d *driver) isEmpty() bool {
	left := d.task.Queues.Addresses()
	for i, s := range d.sources {
		left += s.Open() + len(d.topics[i]) - int(s.Next())
	}
	for _, kind := range []byte{state.KindPending, state.KindTimer, state.KindToken} {
		left += len(d.store.disk.kind(kind))
	}
	return left == 0 && d.held == 0 && !d.task.Timers.HasHeldMessages() && d.task.Timers.FirstBarrier() == math.MaxInt64
}
