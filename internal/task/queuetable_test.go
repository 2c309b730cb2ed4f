package task

import (
	"maps"
	"math"
	"math/rand/v2"
	"strconv"
	"testing"
)

// modelledTable changes a queueTable and a map in the same way.
type modelledTable struct {
	table queueTable
	model map[string]*Queue
	hash  func(string) uint32
}

// toggle adds the queue of an id, or removes it.
func (m *modelledTable) toggle(t *testing.T, id string) {
	q := m.table.find(id, m.hash(id))
	if q != m.model[id] {
		t.Fatalf("id %s has the queue %p, want %p", id, q, m.model[id])
	}
	if q == nil {
		q = &Queue{Target: Target{ID: id}}
		m.table.add(q, m.hash(id))
		m.model[id] = q
	} else {
		m.table.remove(q)
		delete(m.model, id)
	}
	if m.table.len() != len(m.model) || q.inTable() != (m.model[id] == q) {
		t.Fatalf("the table has %d queues, want %d; id %s is in it: %v", m.table.len(), len(m.model), id, q.inTable())
	}
}

// visit calls change for each queue that it visits.
func (m *modelledTable) visit(t *testing.T, change func()) {
	before, seen := maps.Clone(m.model), map[*Queue]bool{}
	for q := range m.table.all {
		if seen[q] || m.model[q.ID] != q {
			t.Fatalf("id %s is visited twice, or after its removal", q.ID)
		}
		seen[q] = true
		change()
	}
	for id, q := range before {
		if m.model[id] == q && !seen[q] {
			t.Fatalf("id %s was in the table all the time, and is not visited", id)
		}
	}
}

func TestAQueueTableActsAsAMap(t *testing.T) {
	collide := func(id string) uint32 { return math.MaxUint32 - 3 + hashID(id)%8 } // around the end of the index
	for _, hash := range []func(string) uint32{hashID, collide} {
		for _, ids := range []int{3, 24, 400} {
			m, random := modelledTable{model: map[string]*Queue{}, hash: hash}, rand.New(rand.NewPCG(1, 2))
			change := func() { m.toggle(t, strconv.Itoa(random.IntN(ids))) }
			for range 10_000 / ids {
				change()
				m.visit(t, change)
			}
		}
	}
}

func TestAQueueTableFreesTheMemoryOfABacklog(t *testing.T) {
	m := modelledTable{model: map[string]*Queue{}, hash: hashID}
	for id := range emptyKept + 1 {
		m.toggle(t, strconv.Itoa(id))
	}
	for q := range m.table.all {
		m.toggle(t, q.ID)
	}
	if kept := cap(m.table.rows) + cap(m.table.free) + cap(m.table.index); kept > 0 {
		t.Errorf("the empty table keeps %d entries", kept)
	}
}
