package proxy

import (
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Delivery is how answers to one kind of request reach the clients. An answer waits for those before it on its connection.
type Delivery struct {
	// Delay is how long each answer is held back.
	Delay time.Duration
	// Cut breaks the connection in the middle of the answer.
	Cut bool
	// Rate is how many bytes a second of the answer pass, 0: all at once.
	Rate int
	// Quota is how long a client is told to be silent that is above its quota. As Kafka does, every other answer to a Fetch has
	// that and no records.
	Quota time.Duration
	// Times is for how many answers all this holds, 0: for all.
	Times int

	answers int
}

// Start puts a proxy before a broker that is the only one of its cluster, until the end of the test. Clients that connect to the
// proxy stay behind it.
func Start(t testing.TB, broker string) *Proxy {
	t.Helper()
	p, err := ListenKafka(broker, Filter{Alone: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	return p
}

// Deliver changes how answers to a kind of request reach the clients, from the next one on. It needs a proxy to a Kafka broker.
func (p *Proxy) Deliver(to kmsg.Key, d Delivery) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.delivery[to] = &d
}

// deliveryOf is how the next answer is delivered.
func (p *Proxy) deliveryOf(to kmsg.Key) Delivery {
	p.mu.Lock()
	defer p.mu.Unlock()
	d := p.delivery[to]
	if d == nil || d.Times > 0 && d.answers >= d.Times {
		return Delivery{}
	}
	d.answers++
	now := *d
	if d.answers%2 == 0 {
		now.Quota = 0
	}
	return now
}

// withhold makes an answer to a Fetch that of a broker whose client is above its quota.
func (d Delivery) withhold(r kmsg.Response) {
	resp := r.(*kmsg.FetchResponse)
	resp.ThrottleMillis, resp.Topics = int32(d.Quota.Milliseconds()), nil
}

// introduce gives clients the address of the proxy as that of the broker.
func (p *Proxy) introduce(r kmsg.Response) {
	host, text, _ := net.SplitHostPort(p.addr)
	number, _ := strconv.Atoi(text)
	port := int32(number)
	switch r := r.(type) {
	case *kmsg.MetadataResponse:
		for i := range r.Brokers {
			r.Brokers[i].Host, r.Brokers[i].Port = host, port
		}
	case *kmsg.DescribeClusterResponse:
		for i := range r.Brokers {
			r.Brokers[i].Host, r.Brokers[i].Port = host, port
		}
	case *kmsg.FindCoordinatorResponse:
		if r.ErrorCode == 0 {
			r.Host, r.Port = host, port
		}
		for i := range r.Coordinators {
			if r.Coordinators[i].ErrorCode == 0 {
				r.Coordinators[i].Host, r.Coordinators[i].Port = host, port
			}
		}
	}
}

// write sends a frame as it is to be delivered; it is false when the connection is to end.
func (p *Proxy) write(to net.Conn, frame []byte, d Delivery) bool {
	if !p.pause(to, d.Delay) {
		return false
	}
	if d.Cut {
		_, _ = to.Write(frame[:len(frame)/2])
		return false
	}
	const perSecond = 20 // pieces
	for d.Rate > 0 && len(frame) > 0 {
		piece := min(max(d.Rate/perSecond, 1), len(frame))
		if _, err := to.Write(frame[:piece]); err != nil {
			return false
		}
		frame = frame[piece:]
		if !p.pause(to, time.Second/perSecond) {
			return false
		}
	}
	_, err := to.Write(frame)
	return err == nil
}

// pause lets time pass; it is false when the connection was broken meanwhile.
func (p *Proxy) pause(conn net.Conn, d time.Duration) bool {
	over := time.NewTimer(d)
	defer over.Stop()
	for d > 0 {
		p.mu.Lock()
		alive, changed := p.conns[conn] && !p.closed, p.changed
		p.mu.Unlock()
		if !alive {
			return false
		}
		select {
		case <-over.C:
			return true
		case <-changed:
		}
	}
	return true
}
