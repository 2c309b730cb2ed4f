package task

import (
	"container/heap"
	"fmt"
	"math"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// delayRef is the place of a delayed message's row.
type delayRef struct {
	fireAt int64
	seq    uint64
}

func (a delayRef) before(b delayRef) bool {
	return a.fireAt < b.fireAt || a.fireAt == b.fireAt && a.seq < b.seq
}

func (a delayRef) key() []byte { return state.TimerKey(a.fireAt, a.seq) }

func firstOf(a, b delayRef) delayRef {
	if b.before(a) {
		return b
	}
	return a
}

// endOfDelays lies behind all rows.
var endOfDelays = delayRef{fireAt: math.MaxInt64, seq: math.MaxUint64}

// delays goes through delayed messages in the order in which they fire. The rows below unread are in near; the others
// are only in the store and in the overlay.
type delays struct {
	near   delayHeap
	unread delayRef
}

type delayHeap []delayRef

func (h delayHeap) Len() int           { return len(h) }
func (h delayHeap) Less(i, j int) bool { return h[i].before(h[j]) }
func (h delayHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }

// Push is heap.Interface's.
func (h *delayHeap) Push(x any) { *h = append(*h, x.(delayRef)) }

// Pop is heap.Interface's.
func (h *delayHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

func (ts *delays) next() (fireAt int64, is bool) {
	if len(ts.near) == 0 {
		return 0, false
	}
	return ts.near[0].fireAt, true
}

// delay schedules or cancels one delayed message. Its rows lie with the sender, whose id is the scope of tokens.
func (t *Task) delay(c *Call, d *Delayed, now time.Time) error {
	if d.Forget {
		return t.forgetTarget(c)
	}
	if d.Cancel {
		return t.cancel(c.Target.ID, d.Token)
	}
	due := d.Due // A date in the past is stored as it is, so that messages which are due at once come in the order of their dates.
	if due.IsZero() {
		due = now.Add(d.Delay)
	}
	if err := t.takeToken(c.Target.ID, d.Token); err != nil {
		return err
	}
	ref := t.addDelayed(due.UnixMilli(), state.Timer{Sender: c.Target.ID, Token: d.Token, Envelope: d.Envelope})
	if t.order == nil {
		t.noteTick(c, ref, now.UnixMilli())
	} else if d.To == c.Target {
		t.parkOwn(c, ref, now.UnixMilli())
	}
	return nil
}

// putDelayed writes the rows of a delayed message.
func (t *Task) putDelayed(fireAt int64, timer state.Timer) delayRef {
	ref := delayRef{fireAt: fireAt, seq: t.nextSeq()}
	t.put(ref.key(), state.AppendTimer(nil, timer))
	if timer.Token != "" {
		t.put(state.TokenKey(timer.Sender, timer.Token), state.AppendToken(nil, state.Token{FireAtMs: ref.fireAt, Seq: ref.seq}))
	}
	return ref
}

func (t *Task) addDelayed(fireAt int64, timer state.Timer) delayRef {
	ref := t.putDelayed(fireAt, timer)
	if ref.before(t.delays.unread) {
		heap.Push(&t.delays.near, ref)
		t.delays.shorten(t.limits.delays)
	}
	return ref
}

// shorten lets go of the far half of the near ones once there are too many; their rows stay.
func (ts *delays) shorten(limit int) {
	if len(ts.near) <= 2*limit {
		return
	}
	sorted := make(delayHeap, 0, limit)
	for range limit {
		sorted = append(sorted, heap.Pop(&ts.near).(delayRef))
	}
	ts.near, ts.unread = sorted, ts.near[0]
}

// tokenRef returns the place of the delayed message that has a token.
func (t *Task) tokenRef(id, token string) (ref delayRef, live bool, err error) {
	row, err := t.lookup(state.TokenKey(id, token))
	if err != nil || row == nil {
		return ref, false, err
	}
	stored, err := state.ParseToken(row)
	if err != nil {
		return ref, false, fmt.Errorf("partition %d: cancellation token %q of id %q: %w", t.Partition, token, id, err)
	}
	return delayRef{stored.FireAtMs, stored.Seq}, true, nil
}

// cancel drops the delayed message of a token; a token that is not live is no fault.
func (t *Task) cancel(id, token string) error {
	ref, live, err := t.tokenRef(id, token)
	if live {
		t.put(state.TokenKey(id, token), nil)
		t.put(ref.key(), nil)
		delete(t.ticks, ref.seq)
		t.wakeBehind(ref)
	}
	return err
}

// takeToken frees a token whose message is due and still waits, as firing would have done. The message stays.
func (t *Task) takeToken(id, token string) error {
	if token == "" || !t.hasOverdue() {
		return nil
	}
	ref, live, err := t.tokenRef(id, token)
	if !live {
		return err
	}
	m, live, err := t.readDelayed(ref)
	if live {
		m.Token = ""
		t.put(ref.key(), state.AppendTimer(nil, m.Timer))
	}
	return err
}

// delayedMessage is the row of a delayed message, decoded.
type delayedMessage struct {
	state.Timer
	ref     delayRef
	message protocol.Envelope
}

func parseDelayed(ref delayRef, row []byte) (m delayedMessage, err error) {
	m.ref = ref
	if m.Timer, err = state.ParseTimer(row); err == nil {
		m.message, err = protocol.ParseEnvelope(m.Envelope)
	}
	return m, err
}

// readDelayed reads a delayed message. It is not live if it was cancelled or has fired, so a place may be visited twice.
func (t *Task) readDelayed(ref delayRef) (m delayedMessage, live bool, err error) {
	row, err := t.lookup(ref.key())
	if err != nil || row == nil {
		return m, false, err
	}
	m, err = parseDelayed(ref, row)
	return m, err == nil, err
}

// firing is one call of TakeDelayed.
type firing struct {
	*Task
	gate  Gate
	now   int64
	left  int // how many more messages it may handle
	fired []protocol.Envelope
	late  map[protocol.Address]int64 // see noteFired
}

// TakeDelayed gives at most limit delayed messages whose time has come and which the gate lets pass, in the order they fire. Their rows are gone with
// the next cut, which also carries the messages. With a nil gate only the clock counts.
func (t *Task) TakeDelayed(nowMillis int64, limit int, gate Gate) ([]protocol.Envelope, error) {
	t.dueUpTo = nowMillis
	f := firing{Task: t, gate: gate, now: nowMillis, left: limit}
	err := f.takeUnparked()
	if err == nil {
		err = f.takeHeld()
	}
	if err == nil {
		err = f.takeDue()
	}
	if err != nil {
		err = fmt.Errorf("partition %d: delayed message: %w", t.Partition, err)
	}
	return f.fired, err
}

// takeDue handles the messages that have just become due.
func (f *firing) takeDue() error {
	for f.left > 0 && len(f.delays.near) > 0 && f.delays.near[0].fireAt <= f.now {
		m, live, err := f.readDelayed(f.delays.near[0])
		if live {
			f.left--
		}
		if live && !f.holdBack(&m) {
			err = f.letPass(&m)
		}
		if err == nil {
			err = f.nextDelay()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// letPass fires a message that has passed the gate, unless it has to wait for its address.
func (f *firing) letPass(m *delayedMessage) error {
	if f.order != nil {
		if placed, err := f.interleave(m); placed {
			return err
		}
	}
	if f.park(m) {
		return nil
	}
	return f.fire(m)
}

func (f *firing) fire(m *delayedMessage) error {
	e, err := f.consume(m, f.now)
	f.fired = append(f.fired, e)
	f.noteFired(m)
	return err
}

// consume deletes the rows of a delayed message, and returns the message as it is delivered.
func (t *Task) consume(m *delayedMessage, nowMillis int64) (protocol.Envelope, error) {
	e := m.message.Fired(m.ref.fireAt, nowMillis)
	e.Time = max(m.ref.fireAt, UnknownTime)
	return e, t.deleteDelayed(m)
}

// deleteDelayed deletes the row of a delayed message, and that of its token.
func (t *Task) deleteDelayed(m *delayedMessage) error {
	delete(t.ticks, m.ref.seq)
	t.put(m.ref.key(), nil)
	if m.Token == "" {
		return nil
	}
	ref, live, err := t.tokenRef(m.Sender, m.Token)
	if live && ref == m.ref {
		t.put(state.TokenKey(m.Sender, m.Token), nil)
	}
	return err
}

// nextDelay leaves the first of the near messages behind.
func (t *Task) nextDelay() error {
	heap.Pop(&t.delays.near)
	if len(t.delays.near) > 0 {
		return nil
	}
	return t.loadDelays(&t.delays, endOfDelays, nil)
}

// NextDelayed returns when the next delayed message becomes due. It may have been cancelled.
func (t *Task) NextDelayed() (millis int64, is bool) { return t.delays.next() }

// Upcoming returns the function of the next delayed message, if that is due by the given time. It passes over some cancelled messages.
func (t *Task) Upcoming(byMillis int64) (fn protocol.TypeName, is bool, err error) {
	for range t.limits.swept {
		if at, is := t.delays.next(); !is || at > byMillis {
			break
		}
		m, live, err := t.readDelayed(t.delays.near[0])
		if live || err != nil {
			return m.message.Target.Type, live, err
		}
		if err := t.nextDelay(); err != nil {
			return fn, false, err
		}
	}
	return fn, false, nil
}

// wasDelayed is a bit in the number of a message that was delayed, whose other bits are its date. It
// came with no record, whose number would stand there.
const wasDelayed = 1 << 63

// Hasten marks the newest message of an address, which Deliver has just taken in, as a delayed message whose time has come. It
// returns the queue when that waits for its turn already, with other messages: then it should come sooner.
func (t *Task) Hasten(a protocol.Address, dateMillis int64) *Queue {
	q := t.find(a)
	if q == nil || q.memory() == 0 || t.order != nil && t.order.displaced {
		return nil
	}
	last := q.memory() - 1
	m := q.at(last)
	if m.source != nil {
		return nil
	}
	m.number = wasDelayed | uint64(dateMillis)
	if q.turn == noTurn || q.Waiting() == 1 || last > 0 && q.at(last-1).wasDelayed() {
		return nil
	}
	return q
}

func (m *message) wasDelayed() bool { return m.source == nil && m.number >= wasDelayed }

func (m *message) date() int64 { return int64(m.number - wasDelayed) }

// CarriesDelayed reports whether a call that is still in flight carries a delayed message whose time had come.
func (c *Call) CarriesDelayed() bool {
	for i := range c.Queue.taken() {
		if c.Queue.head[i].wasDelayed() {
			return true
		}
	}
	return false
}

// loadDelays brings the next delayed messages before end into memory: those of the store, and those of the overlay that lie among them. If wanted is
// not nil, it selects the rows.
func (t *Task) loadDelays(d *delays, end delayRef, wanted func(delayRef, []byte) (bool, error)) error {
	from := d.unread
	if !from.before(end) {
		return nil
	}
	n := 0
	var ref delayRef
	visit := func(key, row []byte) (err error) {
		n++
		ref.fireAt, ref.seq, err = state.ParseTimerKey(key)
		keep := err == nil && !ref.before(from) && ref.before(end)
		if keep && wanted != nil {
			keep, err = wanted(ref, row)
		}
		if keep {
			d.near = append(d.near, ref)
		}
		return err
	}
	err := t.Store.Scan(from.key(), end.key(), t.limits.delays, visit)
	if n == t.limits.delays {
		end = delayRef{ref.fireAt, ref.seq + 1}
	}
	for _, rows := range [][]state.Row{t.committing.rows, t.collecting.rows} {
		for i := 0; i < len(rows) && err == nil; i++ {
			if rows[i].Value != nil && rows[i].Key[0] == state.KindTimer {
				err = visit(rows[i].Key, rows[i].Value)
			}
		}
	}
	if err != nil {
		return fmt.Errorf("partition %d: read delayed messages: %w", t.Partition, err)
	}
	d.unread = end
	heap.Init(&d.near)
	return nil
}
