package task

import "hash/maphash"

// A queueTable has the queues of one function by their ids. Each queue remembers its slot, so an id
// is hashed once in the life of its queue. A Go map would hash the id again to insert, preload and
// delete the queue, which is a large part of the work for an address with a single message.
//
// The zero value is an empty table.
type queueTable struct {
	rows  []*Queue // nil: the row is free. A queue never moves, so the table may change during a visit.
	free  []uint32 // the free rows, counted from 1 as in a slot
	index []slot   // a hash table with linear probing: a power of two of slots, at least a quarter free
}

// A slot points to a row. Rows count from 1, so that the zero slot is free.
type slot struct{ hash, row uint32 }

const fewestSlots = 16

var keySeed = maphash.MakeSeed()

// emptyKept bounds the addresses for which a table keeps its memory when the last one goes.
const emptyKept = 4096

func hashID(id string) uint32 { return uint32(maphash.String(keySeed, id)) }

func (t *queueTable) len() int { return len(t.rows) - len(t.free) }

func (t *queueTable) at(i uint32) *slot { return &t.index[i&uint32(len(t.index)-1)] }

// find returns the queue of an id, or nil.
func (t *queueTable) find(id string, hash uint32) *Queue {
	for i := hash; len(t.index) > 0 && t.at(i).row != 0; i++ {
		if s := t.at(i); s.hash == hash && t.rows[s.row-1].ID == id {
			return t.rows[s.row-1]
		}
	}
	return nil
}

// add adds a queue whose id is not in the table.
func (t *queueTable) add(q *Queue, hash uint32) {
	if 4*t.len() >= 3*len(t.index) {
		t.grow()
	}
	if n := len(t.free); n > 0 {
		q.slot, t.free = slot{hash, t.free[n-1]}, t.free[:n-1]
		t.rows[q.slot.row-1] = q
	} else {
		t.rows = append(t.rows, q)
		q.slot = slot{hash, uint32(len(t.rows))}
	}
	t.insert(q.slot)
}

// grow doubles the index.
func (t *queueTable) grow() {
	before := t.index
	t.index = make([]slot, max(2*len(before), fewestSlots))
	for _, s := range before {
		if s.row != 0 {
			t.insert(s)
		}
	}
}

func (t *queueTable) insert(s slot) {
	i := s.hash
	for t.at(i).row != 0 {
		i++
	}
	*t.at(i) = s
}

// remove removes a queue that is in the table.
func (t *queueTable) remove(q *Queue) {
	gap, mask := q.slot.hash, uint32(len(t.index)-1)
	for *t.at(gap) != q.slot {
		gap++
	}
	// A search ends at a free slot, so each later slot whose search passes the gap moves into it.
	for i := gap + 1; t.at(i).row != 0; i++ {
		if s := *t.at(i); (i-s.hash)&mask >= i-gap {
			*t.at(gap) = s
			gap = i
		}
	}
	*t.at(gap), t.rows[q.slot.row-1] = slot{}, nil
	t.free = append(t.free, q.slot.row)
	q.slot = slot{}
	switch {
	case t.len() > 0:
	case len(t.rows) > emptyKept:
		*t = queueTable{}
	default:
		t.rows, t.free = t.rows[:0], t.free[:0]
	}
}

// all visits the queues. As with a map, a queue that is added meanwhile may be left out, and a queue
// that stays in the table is visited once.
func (t *queueTable) all(yield func(*Queue) bool) {
	for i, end := 0, len(t.rows); i < min(end, len(t.rows)); i++ {
		if q := t.rows[i]; q != nil && !yield(q) {
			return
		}
	}
}

// inTable reports whether the queue is still the one of its address.
func (q *Queue) inTable() bool { return q.slot.row != 0 }
