package httpout

import (
	"container/heap"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// Each partitionFeed keeps the waiting requests of its partition: all requests in the order of their rows, and by address those that have not begun.
// Each is one object of about a hundred bytes, and so is its address.

// A request is a row that is in the store.
type request struct {
	address      *address
	next         *request // of the address, while it has not begun
	older, newer *request // the neighbours in the feed's list
	run          *run     // nil: it has not begun
	seq          uint64
	since        int64 // in milliseconds
	id           id
	key          string // that the function has chosen; empty: the id
	bytes        int32
	inherited    bool // its row was there when the worker took the partition over
	doubtful     bool // and no earlier request of its address kept the last owner from making it
	overlaps     bool // see HeaderOverlap
	hasParts     bool // see Split
}

func (r *request) idempotencyKey() string {
	if r.key != "" {
		return r.key
	}
	return r.id.String()
}

// A function is a type of senders.
type function struct {
	name    protocol.TypeName
	waiting int // requests
}

// A sender is an address.
type sender struct {
	function *function
	id       string
}

func (s sender) address() protocol.Address { return protocol.Address{Type: s.function.name, ID: s.id} }

// An address takes turns with others. Its requests begin in their order.
type address struct {
	sender
	feed        *partitionFeed
	first, last *request // that have not begun
	open        int      // requests that have begun
	requests    int32    // all whose rows are there; with 32 bits an address takes 64 bytes
	turn        bool     // it is among those whose turn comes
	overlapping bool     // the requests that have begun may overlap
}

// admits reports whether the requests that have begun leave room for the next one of the address.
func (a *address) admits(next *request, perAddress int) bool {
	return a.open < perAddress || next.overlaps && a.overlapping
}

// mayHaveBegun reports whether the last owner of the partition could make a request that is about to join the address.
func (a *address) mayHaveBegun(q *request, perAddress int) bool {
	allOverlap := a.overlapping
	if a.last != nil {
		allOverlap = a.last.overlaps && a.last.doubtful
	}
	return int(a.requests) < perAddress || q.overlaps && allOverlap
}

// push puts a request behind those of its address that wait.
func (a *address) push(r *request) {
	if a.last == nil {
		a.first = r
	} else {
		a.last.next = r
	}
	a.last = r
}

// remove takes a request out of those that wait, mostly the first.
func (a *address) remove(r *request) {
	var before *request
	for at := a.first; at != r; at = at.next {
		before = at
	}
	if before == nil {
		a.first = r.next
	} else {
		before.next = r.next
	}
	if a.last == r {
		a.last = before
	}
	r.next = nil
}

// pauses are the runs that wait for their next attempt, the next one first.
type pauses []*run

func (p pauses) Len() int           { return len(p) }
func (p pauses) Less(i, j int) bool { return p[i].due.Before(p[j].due) }
func (p pauses) Swap(i, j int)      { p[i], p[j] = p[j], p[i]; p[i].index, p[j].index = i, j }

// Push is heap.Interface's.
func (p *pauses) Push(x any) { r := x.(*run); r.index = len(*p); *p = append(*p, r) }

// Pop is heap.Interface's.
func (p *pauses) Pop() any {
	last := len(*p) - 1
	r := (*p)[last]
	(*p)[last] = nil
	*p, r.index = (*p)[:last], -1
	return r
}

func (p *pauses) add(r *run) { heap.Push(p, r) }

func (p *pauses) drop(r *run) {
	if r.index >= 0 {
		heap.Remove(p, r.index)
	}
}

// A line is a queue that gives its memory back.
type line[T any] struct {
	items []T
	from  int
}

func (l *line[T]) len() int { return len(l.items) - l.from }

func (l *line[T]) push(x T) { l.items = append(l.items, x) }

func (l *line[T]) pop() T {
	var none T
	x := l.items[l.from]
	l.items[l.from] = none
	l.from++
	if l.from*2 >= len(l.items) {
		l.items, l.from = append(l.items[:0:0], l.items[l.from:]...), 0
	}
	return x
}

// keep leaves out all others.
func (l *line[T]) keep(wanted func(T) bool) {
	var kept []T
	for _, x := range l.items[l.from:] {
		if wanted(x) {
			kept = append(kept, x)
		}
	}
	l.items, l.from = kept, 0
}
