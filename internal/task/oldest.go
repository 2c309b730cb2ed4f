package task

import (
	"cmp"
	"errors"
	"iter"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// oldest looks for the message of each function that waits for the longest time. There may be a million addresses, and the order in
// which they got their messages is kept nowhere: so it goes over them bit by bit, again and again.
type oldest struct {
	next   func() ([]*Queue, bool)
	stop   func()
	looked int // addresses in this round
	rests  int // calls that do nothing before the next round
}

// atOnce is how many addresses the iteration gives at a time: to change to it and back costs more than to look at one.
const atOnce = 64

// A round over restFrom addresses or more is followed by restFor calls that do nothing. Rounds without
// a rest would take about 1 % of a processor for as long as a backlog lasts.
const (
	restFrom = 256
	restFor  = 8
)

// LookForOldest looks at the next addresses, about so many. What Oldest says is level with the end of the last round.
func (t *Task) LookForOldest(addresses int) {
	o := &t.oldest
	if o.rests > 0 && t.addresses >= restFrom {
		o.rests--
		return
	}
	if o.next == nil {
		o.next, o.stop = iter.Pull(t.portions(min(addresses, atOnce)))
	}
	for looked := 0; looked < addresses; {
		portion, is := o.next()
		if !is {
			for _, f := range t.functions {
				f.oldest, f.found = f.found, 0
			}
			long := o.looked >= restFrom
			t.endLook()
			if long {
				o.rests = restFor
			}
			return
		}
		looked, o.looked = looked+len(portion), o.looked+len(portion)
		for _, q := range portion {
			q.found = earlierKnown(q.found, q.since())
		}
	}
}

// portions visits the queues, several at a time.
func (t *Task) portions(size int) iter.Seq[[]*Queue] {
	return func(yield func([]*Queue) bool) {
		portion := make([]*Queue, 0, size)
		for q := range t.all() {
			portion = append(portion, q)
			if len(portion) < size {
				continue
			}
			if !yield(portion) {
				return
			}
			clear(portion)
			portion = portion[:0]
		}
		if len(portion) > 0 {
			yield(portion)
		}
	}
}

func (t *Task) endLook() {
	if t.oldest.stop != nil {
		t.oldest.stop()
	}
	t.oldest = oldest{}
}

// since is from when on the first message waits that is not done, in milliseconds; 0: there is none.
func (q *Queue) since() int64 {
	switch {
	case len(q.head) > 0:
		return q.head[0].since()
	case q.stored > 0:
		return q.storedSince
	}
	return 0
}

// Oldest is from when on the message of a function waits that waits for the longest time, in milliseconds; 0: none waits.
func (t *Task) Oldest(fn protocol.TypeName) (since int64) {
	f := t.functions[fn]
	if f != nil && f.queues.len() > 0 {
		since = f.oldest
	}
	if f != nil && f.buffered > 0 {
		streams := t.order.lanes[f.lane].streams
		first := streams[slices.IndexFunc(streams, func(s *stream) bool { return s.function == f })]
		since = earlierKnown(since, first.messages[0].since())
	}
	return since
}

// earlierKnown returns the earlier of two times, of which each is 0 if it is unknown.
func earlierKnown(a, b int64) int64 { return min(cmp.Or(a, b), cmp.Or(b, a)) }

// errFoundDue ends the scan of OldestDue.
var errFoundDue = errors.New("found a due message")

// OldestDue returns the date of the oldest committed delayed message that is due and has not fired, or 0.
func (t *Task) OldestDue(nowMillis int64) (millis int64, err error) {
	from, end := t.firstUnfired(), delayRef{fireAt: nowMillis + 1}
	if !from.before(end) {
		return 0, nil
	}
	err = t.Store.Scan(from.key(), end.key(), 0, func(key, _ []byte) error {
		if row, changed := t.overlay.get(key); changed && row == nil {
			return nil
		}
		fireAt, _, fault := state.ParseTimerKey(key)
		millis = max(fireAt, UnknownTime)
		return cmp.Or(fault, errFoundDue)
	})
	if errors.Is(err, errFoundDue) {
		return millis, nil
	}
	return 0, err
}

// firstUnfired returns a place before which all delayed messages have fired. A scan from the very
// beginning would go over the deleted rows of those.
func (t *Task) firstUnfired() delayRef {
	first := t.delays.first()
	for _, l := range t.held {
		first = firstOf(first, l.first)
		if l.pass != nil {
			first = firstOf(first, l.pass.first())
		}
	}
	for ref := range t.parked.all {
		first = firstOf(first, ref)
	}
	if t.order != nil {
		for ref := range t.order.parkedAt {
			if ref.fireAt != besideDate {
				first = firstOf(first, ref)
			}
		}
	}
	return first
}

func (ts *delays) first() delayRef {
	if len(ts.near) > 0 {
		return firstOf(ts.near[0], ts.unread)
	}
	return ts.unread
}
