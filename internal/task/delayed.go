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

// delays has the delayed messages that fire first. All rows below the horizon are in near; those at and above it
// are only in the store and in the overlay.
type delays struct {
	near    delayHeap
	horizon delayRef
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
	if d.Cancel {
		return t.cancel(c.Target.ID, d.Token)
	}
	due := d.Due // A date in the past is stored as it is, so that messages which are due at once come in the order of their dates.
	if due.IsZero() {
		due = now.Add(d.Delay)
	}
	ref := delayRef{fireAt: due.UnixMilli(), seq: t.nextSeq()}
	t.put(state.TimerKey(ref.fireAt, ref.seq), state.AppendTimer(nil, state.Timer{Sender: c.Target.ID, Token: d.Token, Envelope: d.Envelope}))
	if d.Token != "" {
		t.put(state.TokenKey(c.Target.ID, d.Token), state.AppendToken(nil, state.Token{FireAtMs: ref.fireAt, Seq: ref.seq}))
	}
	if ref.before(t.delays.horizon) {
		heap.Push(&t.delays.near, ref)
		t.delays.shorten(t.limits.delays)
	}
	return nil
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
	ts.near, ts.horizon = sorted, ts.near[0]
}

// cancel drops the delayed message of a token; a token that is not live is no fault.
func (t *Task) cancel(id, token string) error {
	key := state.TokenKey(id, token)
	row, err := t.lookup(key)
	if err != nil || row == nil {
		return err
	}
	ref, err := state.ParseToken(row)
	if err != nil {
		return fmt.Errorf("partition %d: cancellation token %q of id %q: %w", t.Partition, token, id, err)
	}
	t.put(key, nil)
	t.put(state.TimerKey(ref.FireAtMs, ref.Seq), nil)
	return nil
}

// TakeDelayed gives at most limit delayed messages whose time has come, in the order they fire. Their rows are gone with
// the next cut, which also carries the messages.
func (t *Task) TakeDelayed(nowMillis int64, limit int) (fired []protocol.Envelope, err error) {
	for len(fired) < limit && len(t.delays.near) > 0 && t.delays.near[0].fireAt <= nowMillis {
		ref := heap.Pop(&t.delays.near).(delayRef)
		e, live, err := t.fireOne(ref)
		if err != nil {
			return fired, fmt.Errorf("partition %d: delayed message: %w", t.Partition, err)
		}
		if live {
			fired = append(fired, e.Fired(ref.fireAt, nowMillis))
		}
		if len(t.delays.near) == 0 {
			if err := t.loadDelays(); err != nil {
				return fired, err
			}
		}
	}
	return fired, nil
}

// wasDelayed is the number of a message that was delayed. It came with no record, whose number would stand
// there.
const wasDelayed = math.MaxUint64

// Hasten marks the newest message of an address, which Deliver has just taken in, as a delayed message whose time has come. It
// returns the queue when that waits for its turn already, with other messages: then it should come sooner.
func (t *Task) Hasten(a protocol.Address) *Queue {
	q := t.find(a)
	if q == nil || q.memory() == 0 {
		return nil
	}
	last := q.memory() - 1
	m := q.at(last)
	if m.source != nil {
		return nil
	}
	m.number = wasDelayed
	if q.turn == noTurn || q.Waiting() == 1 || last > 0 && q.at(last-1).wasDelayed() {
		return nil
	}
	return q
}

func (m *message) wasDelayed() bool { return m.source == nil && m.number == wasDelayed }

// CarriesDelayed reports whether a call that is still in flight carries a delayed message whose time had come.
func (c *Call) CarriesDelayed() bool {
	for i := range c.Queue.taken() {
		if c.Queue.head[i].wasDelayed() {
			return true
		}
	}
	return false
}

func (t *Task) fireOne(ref delayRef) (e protocol.Envelope, live bool, err error) {
	key := state.TimerKey(ref.fireAt, ref.seq)
	row, err := t.lookup(key)
	if err != nil || row == nil { // nil: cancelled
		return e, false, err
	}
	timer, err := state.ParseTimer(row)
	if err != nil {
		return e, false, err
	}
	if e, err = protocol.ParseEnvelope(timer.Envelope); err != nil {
		return e, false, err
	}
	t.put(key, nil)
	if timer.Token == "" {
		return e, true, nil
	}
	tokenKey := state.TokenKey(timer.Sender, timer.Token)
	row, err = t.lookup(tokenKey)
	if err != nil || row == nil {
		return e, true, err
	}
	token, err := state.ParseToken(row)
	if err == nil && token.FireAtMs == ref.fireAt && token.Seq == ref.seq {
		t.put(tokenKey, nil)
	}
	return e, true, err
}

// loadTimers brings the next delayed messages into memory: those of the store from the horizon on, and those of
// the overlay that lie among them.
func (t *Task) loadDelays() error {
	from := t.delays.horizon
	last := delayRef{fireAt: math.MaxInt64, seq: math.MaxUint64}
	if from == last {
		return nil
	}
	_, to := state.KindRange(state.KindTimer)
	n := 0
	var read delayRef
	err := t.Store.Scan(state.TimerKey(from.fireAt, from.seq), to, t.limits.delays, func(key, _ []byte) (err error) {
		read.fireAt, read.seq, err = state.ParseTimerKey(key)
		t.delays.near = append(t.delays.near, read)
		n++
		return err
	})
	if err != nil {
		return fmt.Errorf("partition %d: read delayed messages: %w", t.Partition, err)
	}
	t.delays.horizon = last
	if n == t.limits.delays {
		t.delays.horizon = delayRef{read.fireAt, read.seq + 1}
	}
	for _, l := range []*layer{&t.committing, &t.collecting} {
		for i := range l.rows {
			if l.rows[i].Value == nil || l.rows[i].Key[0] != state.KindTimer {
				continue
			}
			ref := delayRef{}
			if ref.fireAt, ref.seq, err = state.ParseTimerKey(l.rows[i].Key); err != nil {
				return fmt.Errorf("partition %d: %w", t.Partition, err)
			}
			if !ref.before(from) && ref.before(t.delays.horizon) {
				t.delays.near = append(t.delays.near, ref)
			}
		}
	}
	heap.Init(&t.delays.near)
	return nil
}
