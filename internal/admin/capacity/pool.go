package capacity

import (
	"container/list"
	"sync"
	"time"
)

// A Sender is who a request comes from.
type Sender int

// The senders.
const (
	Stranger  Sender = iota // has shown no right to ask
	Anonymous               // asks for something that everybody may ask for
	Known                   // has shown a token, or needs none
)

// A client may keep the worker waiting for so long before its connection is closed for another one.
const (
	strangerGrace = 250 * time.Millisecond
	knownGrace    = time.Second
)

// A Pool has the connections and the memory of one or more listeners. Any goroutine may use it.
type Pool struct {
	limits  Limits
	metrics poolMetrics

	mu        sync.Mutex
	used      Limits
	admitted  [Known + 1]Limits // memory of the requests of each sender, and connections with a request that the worker works on
	lingering Limits            // see Request.Linger
	queued    int               // connections that are accepted, and wait for room

	// The holds that wait for their clients, the oldest first. Closing an idle one frees no memory.
	idle, loaded queues
}

// queues keep those who are not known apart, because they give way first.
type queues struct{ others, known list.List }

// A hold is memory that a connection has between its requests, or that one request has. The lock of the pool guards it.
type hold struct {
	conn     *conn
	bytes    int64
	sender   Sender
	admitted bool // the bytes count for the sender
	ended    bool

	queue *list.List // nil: it does not wait for the client
	place *list.Element
	since time.Time
}

// New makes a pool, whose metrics have the name as their label.
func New(name string, limits Limits) *Pool {
	return &Pool{limits: limits, metrics: newPoolMetrics(name)}
}

// resize sets the memory of a hold.
func (p *Pool) resize(h *hold, bytes int64) {
	p.used.Bytes += bytes - h.bytes
	if h.admitted {
		p.admitted[h.sender].Bytes += bytes - h.bytes
	}
	h.bytes = bytes
}

// await notes that a hold waits for its client from now on.
func (p *Pool) await(h *hold) {
	h.dequeue()
	of := &p.idle
	if h.bytes > 0 {
		of = &p.loaded
	}
	h.queue = &of.others
	if h.sender == Known {
		h.queue = &of.known
	}
	h.place, h.since = h.queue.PushBack(h), time.Now()
}

func (h *hold) dequeue() {
	if h.queue != nil {
		h.queue.Remove(h.place)
		h.queue, h.place = nil, nil
	}
}

// release gives back what a hold has.
func (p *Pool) release(h *hold) {
	h.dequeue()
	p.resize(h, 0)
	h.ended = true
}

// oldest is the hold that has waited longest, or nil. A hold counts only after its grace, unless there is no time for that.
func oldest(queue *list.List, grace time.Duration) *hold {
	if first := queue.Front(); first != nil && time.Since(first.Value.(*hold).since) >= grace {
		return first.Value.(*hold)
	}
	return nil
}

// first is the first of the holds that is there.
func first(holds ...*hold) *hold {
	for _, h := range holds {
		if h != nil {
			return h
		}
	}
	return nil
}

// overdue is the hold that gives way first, or nil if all are within their grace.
func (q *queues) overdue() *hold {
	return first(oldest(&q.others, strangerGrace), oldest(&q.known, knownGrace))
}

// evict closes the connection of a hold, and reports false if there is no hold.
func (p *Pool) evict(h *hold) bool {
	if h == nil {
		return false
	}
	p.metrics.evicted.Inc()
	p.forget(h.conn)
	go h.conn.Conn.Close() // Close waits for readers and writers, which may wait for the lock
	return true
}

// trim brings the memory back to its limit after something was taken that cannot be refused, such as headers that have arrived.
func (p *Pool) trim() {
	for p.used.Bytes > p.limits.Bytes {
		if !p.evict(first(p.loaded.overdue(), oldest(&p.loaded.others, 0), oldest(&p.loaded.known, 0))) {
			return
		}
	}
}

// room is what the requests of a sender may still take: all senders together have three quarters of the pool, and anonymous ones half of that.
func (p *Pool) room(s Sender) Limits {
	connections, bytes := p.limits.Connections*3/4, p.limits.Bytes*3/4
	anonymous, known := p.admitted[Anonymous], p.admitted[Known]
	room := Limits{connections - anonymous.Connections - known.Connections, bytes - anonymous.Bytes - known.Bytes}
	if s == Anonymous {
		return Limits{min(room.Connections, connections/2-anonymous.Connections), min(room.Bytes, bytes/2-anonymous.Bytes)}
	}
	return room
}
