package timers

import (
	"container/heap"
	"fmt"
	"math"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// Ref is the place of a timer's row.
type Ref struct {
	FireAt int64
	Seq    uint64
}

func (a Ref) before(b Ref) bool {
	return a.FireAt < b.FireAt || a.FireAt == b.FireAt && a.Seq < b.Seq
}

func (a Ref) key() []byte { return state.TimerKey(a.FireAt, a.Seq) }

func parseRef(key []byte) (Ref, error) {
	fireAt, seq, err := state.ParseTimerKey(key)
	return Ref{fireAt, seq}, err
}

// All rows lie between these two places.
var startOfTimers, endOfTimers = Ref{FireAt: -1}, Ref{FireAt: math.MaxInt64, Seq: math.MaxUint64}

func firstOf(a, b Ref) Ref {
	if b.before(a) {
		return b
	}
	return a
}

// A cursor goes through timers in the order in which they fire. The rows below unread are in near; the others
// are only in the store and in the overlay.
type cursor struct {
	near   refHeap
	unread Ref
}

type refHeap []Ref

func (h refHeap) Len() int           { return len(h) }
func (h refHeap) Less(i, j int) bool { return h[i].before(h[j]) }
func (h refHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }

// Push is heap.Interface's.
func (h *refHeap) Push(x any) { *h = append(*h, x.(Ref)) }

// Pop is heap.Interface's.
func (h *refHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

func (c *cursor) next() (fireAt int64, is bool) {
	if len(c.near) == 0 {
		return 0, false
	}
	return c.near[0].FireAt, true
}

func (c *cursor) first() Ref {
	if len(c.near) > 0 {
		return firstOf(c.near[0], c.unread)
	}
	return c.unread
}

// shorten lets go of the far half of the near ones once there are too many; their rows stay.
func (c *cursor) shorten(limit int) {
	if len(c.near) <= 2*limit {
		return
	}
	sorted := make(refHeap, 0, limit)
	for range limit {
		sorted = append(sorted, heap.Pop(&c.near).(Ref))
	}
	c.near, c.unread = sorted, c.near[0]
}

// advance leaves the first of the upcoming timers behind.
func (s *Service) advance() error {
	heap.Pop(&s.upcoming.near)
	if len(s.upcoming.near) > 0 {
		return nil
	}
	return s.load(&s.upcoming, endOfTimers, s.limits.InMemory, nil)
}

// load brings the next timers before end into memory: those of the store, and those of the overlay that lie among them. If wanted is
// not nil, it selects the rows.
func (s *Service) load(d *cursor, end Ref, limit int, wanted func(Ref, []byte) (bool, error)) error {
	from := d.unread
	if !from.before(end) {
		return nil
	}
	n := 0
	var ref Ref
	visit := func(key, row []byte) (err error) {
		n++
		ref, err = parseRef(key)
		keep := err == nil && !ref.before(from) && ref.before(end)
		if keep && wanted != nil {
			keep, err = wanted(ref, row)
		}
		if keep {
			d.near = append(d.near, ref)
		}
		return err
	}
	err := s.rows.Store.Scan(from.key(), end.key(), limit, visit)
	if n == limit {
		end = Ref{ref.FireAt, ref.Seq + 1}
	}
	if err == nil {
		err = s.rows.VisitUncommitted(state.KindTimer, visit)
	}
	if err != nil {
		return fmt.Errorf("partition %d: read delayed messages: %w", s.rows.Partition, err)
	}
	d.unread = end
	heap.Init(&d.near)
	return nil
}
