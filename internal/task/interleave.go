package task

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// With backlogOrder: time, a record of a backlog may set a timer that belongs before later records
// which are in the queue already. So the timers that an id sends to itself are parked beside the
// queue. Each moves to the front when no earlier message is left. Until then it keeps its row, and
// an earlier record can cancel it.

// timer is a parked delayed message.
type timer struct {
	delayRef
	time int64 // its place among the messages: not before the message that has set it
}

func (a timer) compare(b timer) int {
	return cmp.Or(cmp.Compare(a.time, b.time), cmp.Compare(a.fireAt, b.fireAt), cmp.Compare(a.seq, b.seq))
}

// searchedForEarlier is how many messages of a queue are compared with a timer. The first one is not
// enough: it may be one that no watermark holds, such as the request of a web client.
const searchedForEarlier = 256

func (t *Task) hasTimers(q *Queue) bool { return t.order != nil && len(t.order.timers[q]) > 0 }

// parkTimer reports false if too many timers are parked.
func (t *Task) parkTimer(q *Queue, one timer) bool {
	o := t.order
	if len(o.parkedAt) >= t.limits.parked {
		return false
	}
	at, _ := slices.BinarySearchFunc(o.timers[q], one, timer.compare)
	o.timers[q], o.parkedAt[one.delayRef] = slices.Insert(o.timers[q], at, one), q
	q.earliest = min(q.earliest, one.time)
	return true
}

// unpark takes the first timer from an address.
func (t *Task) unpark(q *Queue) {
	o := t.order
	delete(o.parkedAt, o.timers[q][0].delayRef)
	o.timers[q] = o.timers[q][1:]
	if len(o.timers[q]) == 0 {
		delete(o.timers, q)
	}
}

// wakeBehind is called for a cancelled timer, for which its address may be waiting.
func (t *Task) wakeBehind(ref delayRef) {
	if t.order != nil && t.order.parkedAt[ref] != nil {
		t.ready(t.order.parkedAt[ref])
	}
}

// parkOwn parks a timer that a call has just set for its own address, if later messages may be in
// the queue. The next call may begin before TakeDelayed comes to the timer.
func (t *Task) parkOwn(c *Call, ref delayRef, nowMillis int64) {
	q, l := c.Queue, &t.order.lanes[c.Queue.lane]
	if !l.interleave || ref.fireAt > nowMillis || q.stored == 0 && ref.fireAt > max(l.released, q.at(q.memory()-1).time) {
		return
	}
	one := timer{ref, max(ref.fireAt, c.latest)}
	if c.CarriesDelayed() { // or a timer that repeats faster than it is processed would keep all records waiting
		one.time = max(one.time, min(c.latest+2*q.took.Milliseconds()+1, nowMillis))
	}
	t.parkTimer(q, one)
}

// parkRestored parks the timers that may belong before pending rows.
func (t *Task) parkRestored() error {
	if t.rows.Pending == 0 {
		return nil
	}
	return t.Store.Scan(delayRef{fireAt: -1}.key(), delayRef{fireAt: t.restoredUpTo}.key(), 0, func(key, row []byte) error {
		fireAt, seq, err := state.ParseTimerKey(key)
		if err != nil {
			return err
		}
		m, err := parseDelayed(delayRef{fireAt, seq}, row)
		if q := t.find(m.message.Target); err == nil && q != nil && m.Sender == q.ID && t.order.lanes[q.lane].interleave {
			t.parkTimer(q, timer{m.ref, max(fireAt, UnknownTime)})
		}
		return err
	})
}

// interleave gives a delayed message that the gate has let pass its place behind the earlier
// records. It reports false if the message is left to fire.
func (f *firing) interleave(m *delayedMessage) (placed bool, err error) {
	o, to := f.order, m.message.Target
	lane := f.laneOf(to.Type)
	f.releaseUpTo(lane, m.ref.fireAt, f.now)
	if o.parkedAt[m.ref] == nil && (!o.lanes[lane].interleave || m.Sender != to.ID || IsWebRequest(&to)) {
		return false, nil
	}
	q := f.queue(to)
	one := timer{m.ref, f.bounded(q, m.ref.fireAt, f.now)}
	busy := q.unfinished() > 0 || f.hasTimers(q)
	if o.parkedAt[m.ref] != nil || busy && f.parkTimer(q, one) {
		f.ready(q)
		return true, nil
	}
	if busy {
		o.overflow()
	}
	e, err := f.consume(m, f.now)
	f.Deliver(e, f.now)
	f.Hasten(to, e.Time)
	return true, err
}

// admitTimers moves the timers whose turn has come to the front of a queue without a call. It
// reports whether the address can be called: it has a message, and no timer has to come first.
func (t *Task) admitTimers(q *Queue, most int, now time.Time) (callable bool, err error) {
	before, released := int64(math.MaxInt64), t.order.lanes[q.lane].released
	for i := range min(q.memory(), searchedForEarlier) {
		before = min(before, q.at(i).time)
	}
	if q.rows > 0 { // each needs a number below that of the first row
		most = int(min(uint64(most), q.head[0].seq-1))
	}
	var due []message
	waits := false
	for t.hasTimers(q) && len(due) < most {
		next := t.order.timers[q][0]
		if next.time >= before || len(due) > 0 && next.time-due[0].time > q.span() {
			break
		}
		m, live, err := t.readDelayed(next.delayRef)
		waits = live && next.fireAt > released
		if waits { // interleave is yet to come to it
			break
		}
		if live {
			var e protocol.Envelope
			e, err = t.consume(&m, now.UnixMilli())
			due = append(due, message{invocation: e.Invocation, number: wasDelayed | uint64(e.Time), arrived: now.UnixMilli(), time: next.time})
		}
		if err != nil {
			return false, err
		}
		t.unpark(q)
	}
	t.pushFront(q, due)
	return len(due) > 0 || !waits && q.Waiting() > 0, nil
}

// pushFront puts messages before all others of a queue. If those have pending rows, the new ones get
// theirs at once, with the numbers just below: the key of a row has its address, so these are free.
func (t *Task) pushFront(q *Queue, messages []message) {
	had, hasRows := q.memory() > 0, q.rows > 0
	for i := range messages {
		m := &messages[i]
		q.backlog++
		q.hold(m.cost())
		if !hasRows {
			t.noteBorn(q, m)
			continue
		}
		m.seq, m.arrived = q.head[0].seq-uint64(len(messages)-i), t.storedTime(m)
		t.countRow(q, m, 1)
		t.put(pendingKey(q.Address(), m.seq), pendingRow(q.Address(), m.invocation, nil, m.arrived))
	}
	q.head = slices.Insert(q.head, 0, messages...)
	t.weigh(q, had)
}

// uncommittedFront counts the messages from pushFront that have to stay in memory, because the store
// does not have their rows yet.
func (t *Task) uncommittedFront(q *Queue) (n int) {
	for ; t.order != nil && n < len(q.head) && q.head[n].wasDelayed(); n++ {
		if _, collected := t.overlay.get(pendingKey(q.Address(), q.head[n].seq)); !collected {
			break
		}
	}
	return n
}

// span returns how many milliseconds the messages of one call may lie apart, so that a timer which
// the call sets comes before later records. A slow function needs more, or it would never catch up.
func (f *function) span() int64 { return max(Precision, 4*f.took.Milliseconds()) }

// withinSpan returns how many of the first n messages of a queue one call takes. The call also ends
// at the next parked timer, unless timers are so dense that a call for each would never catch up.
func (q *Queue) withinSpan(n int) int {
	first, span := q.head[0].time, q.span()
	last := first + span
	if timers := q.Task.order.timers[q]; len(timers) > 0 && (len(timers) < 3 || timers[2].time > last) {
		last = min(last, max(timers[0].time, first))
	}
	for i := 1; i < n; i++ {
		if at := q.head[i].time; at > last || at < first-span {
			return i
		}
	}
	return n
}
