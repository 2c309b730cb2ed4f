package capacity

import (
	"context"
	"net/http"
)

// The memory of a request before its body. Headers and path are copied while they are parsed, for the function and for another worker, and the id
// in the path into the keys of several rows too. A body counts as it arrives, not as it is announced. The buffers that the operating system has for a
// connection are not counted.
const (
	requestBytes = 8 << 10
	fieldBytes   = 128
	headCopies   = 8
)

// A Request is what a request holds of a pool. It begins as that of a stranger, and waits for its client. A nil Request has no limits: its server
// is not bound to a pool.
type Request struct {
	hold
	head    int64 // the memory of its headers and path
	works   bool
	lingers int64 // the memory with which it counts among the lingering requests; 0: it is none of them
}

type requestKey struct{}

// Of is what a request holds.
func Of(r *http.Request) *Request {
	held, _ := r.Context().Value(requestKey{}).(*Request)
	return held
}

func (p *Pool) handler(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		held, crowded := p.begin(r.Context().Value(connKey{}).(*conn), r)
		defer held.end()
		if crowded { // else clients that never pause would keep all connections
			w.Header().Set("Connection", "close")
		}
		next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), requestKey{}, held)))
		if r.ProtoMajor > 1 { // the stream would keep the request after this, uncounted, for as long as the client does not read
			held.Await(0)
			_ = http.NewResponseController(w).Flush()
		}
	})
}

// begin counts a request, and reports whether new connections wait for room.
func (p *Pool) begin(c *conn, r *http.Request) (held *Request, crowded bool) {
	bytes := requestBytes + headCopies*len(r.RequestURI) + len(r.Host) + len(r.Method)
	for name, values := range r.Header {
		for _, value := range values {
			bytes += fieldBytes + headCopies*(len(name)+len(value))
		}
	}
	held = &Request{hold: hold{conn: c}, head: int64(bytes)}
	p.mu.Lock()
	defer p.mu.Unlock()
	if c.between.ended {
		held.ended = true
		return held, true
	}
	c.requests[held], c.multiplexed = true, r.ProtoMajor > 1
	c.accounted()
	p.resize(&held.hold, held.head)
	p.await(&held.hold)
	p.trim()
	return held, p.queued > 0
}

func (r *Request) end() {
	c, p := r.conn, r.conn.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	r.rest()
	p.release(&r.hold)
	delete(c.requests, r)
	if len(c.requests) > 0 || c.between.ended {
		return
	}
	if !c.multiplexed { // net/http keeps the request while it waits for the rest of a body that was refused, or writes the end of the answer
		c.read = r.head / headerWeight
		p.resize(&c.between, r.head)
	}
	p.await(&c.between)
}

// change runs f under the lock of the pool, and returns its result. It returns false if the connection of the request is closed.
func (r *Request) change(f func(p *Pool) bool) bool {
	if r == nil {
		return true
	}
	p := r.conn.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	return !r.ended && f(p)
}

// Admit says who has sent the request, and reports whether there is room for its headers. It comes before Grow and Work.
func (r *Request) Admit(s Sender) bool {
	return r.change(func(p *Pool) bool {
		bytes := r.bytes
		p.resize(&r.hold, 0)
		r.sender, r.conn.between.sender, r.admitted = s, s, true
		if r.grow(p, bytes) {
			return true
		}
		r.admitted = false
		p.resize(&r.hold, bytes)
		return false
	})
}

// Grow takes more memory, and reports false if there is none. It renews the grace of the client, who has sent something.
func (r *Request) Grow(bytes int64) bool {
	return r.change(func(p *Pool) bool { return r.grow(p, bytes) })
}

func (r *Request) grow(p *Pool, bytes int64) bool {
	r.conn.accounted()
	if !r.works {
		p.await(&r.hold)
	}
	// A request that is alone always fits, or a body that the module allows might never be taken.
	for bytes > p.room(r.sender).Bytes && p.admitted[Anonymous].Bytes+p.admitted[Known].Bytes > r.bytes {
		slow := p.loaded.overdue()
		if slow == nil || slow.sender > r.sender { // nobody gives way to a sender who is less known
			p.metrics.noMemory.Inc()
			return false
		}
		p.evict(slow)
	}
	if r.ended { // another request of its connection was overdue
		return false
	}
	p.resize(&r.hold, r.bytes+bytes)
	r.dequeue() // so that it does not give way to itself
	p.trim()
	if !r.works && !r.ended {
		p.await(&r.hold)
	}
	return !r.ended
}

// Work says that the client has sent all, and waits for the worker: its connection does not give way any more. It reports false if too many
// connections are in that state.
func (r *Request) Work() bool {
	return r.change(func(p *Pool) bool {
		c := r.conn
		if c.working[r.sender] == 0 {
			if p.room(r.sender).Connections <= 0 {
				p.metrics.noConnection.Inc()
				return false
			}
			p.admitted[r.sender].Connections++
		}
		c.working[r.sender]++
		r.works = true
		r.dequeue()
		c.accounted()
		return true
	})
}

// Linger says that a request waits for something that may never happen. It comes after Work, and reports false if such requests have a quarter of
// the pool. Each counts as a connection, also a stream of HTTP/2, because it may need one to another worker. So half of those stay free.
func (r *Request) Linger() bool {
	return r.change(func(p *Pool) bool {
		switch {
		case p.lingering.Connections >= p.limits.Connections/4:
			p.metrics.noConnection.Inc()
			return false
		case p.lingering.Bytes+r.bytes > p.limits.Bytes/4:
			p.metrics.noMemory.Inc()
			return false
		}
		r.lingers = r.bytes
		p.lingering.Connections++
		p.lingering.Bytes += r.lingers
		return true
	})
}

// Keep is for a request that has a limit of its own, as those of operators have. It is never refused, and does not give way.
func (r *Request) Keep() {
	r.change(func(*Pool) bool {
		r.sender, r.conn.between.sender = Known, Known
		r.dequeue()
		return true
	})
}

// Await says that the request waits for its client again, who has to read an answer of so many bytes.
func (r *Request) Await(bytes int64) {
	r.change(func(p *Pool) bool {
		r.rest()
		r.dequeue() // so that it does not give way to itself
		p.resize(&r.hold, r.bytes+bytes)
		p.trim()
		if !r.ended {
			p.await(&r.hold)
		}
		return true
	})
}

// rest undoes Work and Linger.
func (r *Request) rest() {
	if !r.works {
		return
	}
	r.works = false
	c := r.conn
	if r.lingers > 0 {
		c.pool.lingering.Connections--
		c.pool.lingering.Bytes -= r.lingers
		r.lingers = 0
	}
	c.working[r.sender]--
	if c.working[r.sender] == 0 {
		c.pool.admitted[r.sender].Connections--
	}
}
