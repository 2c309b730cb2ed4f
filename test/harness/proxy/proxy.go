// Package proxy stands between clients and a server on TCP, and takes the network away on request.
package proxy

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"syscall"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// Network is what happens to connections.
type Network int

// What a proxy can do to them.
const (
	// Working passes bytes on.
	Working Network = iota
	// Refusing breaks every connection, and each new one at once: what is under way is lost.
	Refusing
	// Vanishing lets bytes wait, as packets that are lost are sent again: when it works again, they arrive. New
	// connections are taken and wait too.
	Vanishing
	// Unheard is Vanishing for what clients send; they get what the server sends.
	Unheard
	// Unanswered is Vanishing for what the server sends; it gets what clients send.
	Unanswered
)

// What makes bytes wait, by where they go. A new connection needs both ways.
var (
	toServer = []Network{Vanishing, Unheard}
	toClient = []Network{Vanishing, Unanswered}
	toBegin  = []Network{Vanishing, Unheard, Unanswered}
)

// Proxy passes connections on to one server.
type Proxy struct {
	addr, target string
	filter       *Filter // nil passes everything on as it is
	asHost       bool    // refuse connections once the target does
	ended        sync.WaitGroup

	mu       sync.Mutex
	listener net.Listener // nil while connections are refused
	network  Network
	changed  chan struct{} // closed and replaced at every change of the network
	conns    map[net.Conn]bool
	closed   bool
	delivery map[kmsg.Key]*Delivery // of answers, by the kind of request

	interceptors []*Interceptor
}

// Listen starts a proxy to target on a free port of this machine.
func Listen(target string) (*Proxy, error) { return listen("127.0.0.1:0", target, nil, false) }

// ListenAsHost starts a proxy on addr that looks like the machine on which the target is one process. When that has ended, the
// proxy refuses connections: one that took and broke them would not tell its clients that the process is dead.
func ListenAsHost(addr, target string) (*Proxy, error) { return listen(addr, target, nil, true) }

func listen(addr, target string, f *Filter, asHost bool) (*Proxy, error) {
	listener, err := f.listen(addr)
	if err != nil {
		return nil, fmt.Errorf("listen for clients of %s: %w", target, err)
	}
	p := &Proxy{
		addr: listener.Addr().String(), target: target, filter: f, asHost: asHost,
		listener: listener, changed: make(chan struct{}), conns: map[net.Conn]bool{}, delivery: map[kmsg.Key]*Delivery{},
	}
	p.ended.Go(func() { p.accept(listener) })
	return p, nil
}

// Addr is where clients connect, host:port.
func (p *Proxy) Addr() string { return p.addr }

// Refuse breaks the connections that are open, and lets the system refuse new ones, as where nobody listens.
func (p *Proxy) Refuse() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.refuse()
}

// refuse is called with mu held.
func (p *Proxy) refuse() {
	if p.listener != nil {
		p.listener.Close()
		p.listener = nil
	}
	p.breakAll()
}

// Accept takes connections again after Refuse.
func (p *Proxy) Accept() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || p.listener != nil {
		return nil
	}
	// A child process that was starting during Refuse has the old listener until it runs its program.
	var listener net.Listener
	var err error
	wait.Eventually(context.Background(), func() bool {
		listener, err = p.filter.listen(p.addr)
		return !errors.Is(err, syscall.EADDRINUSE)
	})
	if err != nil {
		return fmt.Errorf("listen again for clients of %s: %w", p.target, err)
	}
	p.listener = listener
	p.ended.Go(func() { p.accept(listener) })
	return nil
}

// Set changes the network. Refusing breaks the connections that are open.
func (p *Proxy) Set(n Network) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.network = n
	close(p.changed)
	p.changed = make(chan struct{})
	if n == Refusing {
		p.breakAll()
	}
}

// Break breaks the connections that are open, once.
func (p *Proxy) Break() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.breakAll()
}

// breakAll is called with mu held.
func (p *Proxy) breakAll() {
	for c := range p.conns {
		reset(c) // as from a machine that went away
	}
	clear(p.conns)
}

// reset closes a connection without an orderly end.
func reset(c net.Conn) {
	if tcp, is := c.(*net.TCPConn); is {
		_ = tcp.SetLinger(0)
	}
	c.Close()
}

// Close ends the proxy and its connections.
func (p *Proxy) Close() {
	p.mu.Lock()
	p.closed = true
	p.refuse()
	close(p.changed)
	p.changed = make(chan struct{})
	p.mu.Unlock()
	p.ended.Wait()
}

func (p *Proxy) accept(listener net.Listener) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return // closed
		}
		if p.keep(conn) {
			p.ended.Go(func() { p.serve(conn) })
		}
	}
}

// keep remembers an open connection; it closes one that must not be.
func (p *Proxy) keep(conn net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || p.listener == nil || p.network == Refusing {
		conn.Close()
		return false
	}
	p.conns[conn] = true
	return true
}

func (p *Proxy) drop(conns ...net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range conns {
		delete(p.conns, c)
		c.Close()
	}
}

func (p *Proxy) serve(client net.Conn) {
	defer p.drop(client)
	if !p.await(client, toBegin) {
		return
	}
	server, err := p.filter.dial(p.target)
	if err != nil {
		p.follow(err)
		reset(client) // a reset is the nearest to a refusal; an orderly end is what a wrong listener does
		return
	}
	if !p.keep(server) {
		return
	}
	defer p.drop(server)
	request, answer := p.pass, p.pass
	if p.filter != nil {
		c := p.converse()
		request, answer = p.passing(c.request, p.admits), p.passing(c.answer, func([]byte) bool { return true })
	}
	back := make(chan struct{})
	go func() {
		defer close(back)
		answer(client, server, toClient)
	}()
	request(server, client, toServer)
	p.drop(client, server)
	<-back
}

// follow refuses connections from now on if the target did, and the proxy is to look like its host.
func (p *Proxy) follow(err error) {
	if p.asHost && errors.Is(err, syscall.ECONNREFUSED) {
		p.Refuse()
	}
}

// look does the same when a connection to the target has ended: clients that find theirs broken connect again at once.
func (p *Proxy) look() {
	if !p.asHost {
		return
	}
	conn, err := net.Dial("tcp", p.target)
	if err != nil {
		p.follow(err)
		return
	}
	conn.Close()
}

// pass copies bytes until one side ends, and then ends the other. The network may make them wait.
func (p *Proxy) pass(to, from net.Conn, waits []Network) {
	defer p.drop(to, from)
	chunk := make([]byte, 32<<10)
	for {
		n, err := from.Read(chunk)
		if n > 0 && p.await(from, waits) {
			if _, err := to.Write(chunk[:n]); err != nil {
				return
			}
		}
		if err != nil {
			p.look()
			return
		}
	}
}

// passing is pass for whole frames of Kafka's protocol, which change on their way. A frame that is not admitted breaks the connection.
func (p *Proxy) passing(change func(frame []byte) ([]byte, Delivery, error), admits func(frame []byte) bool) func(to, from net.Conn, waits []Network) {
	return func(to, from net.Conn, waits []Network) {
		defer p.drop(to, from)
		var buffer []byte
		buffered := bufio.NewReader(from)
		for {
			frame, err := readFrame(buffered, buffer)
			if err != nil {
				return
			}
			buffer = frame
			frame, delivery, err := change(frame)
			if err != nil {
				panic(err) // the filter does not know the protocol: no run would mean anything
			}
			if !p.await(from, waits) || !admits(frame) || !p.write(to, frame, delivery) {
				return
			}
		}
	}
}

// await waits until the network does none of what makes bytes of a connection wait; it is false when the connection is broken.
func (p *Proxy) await(conn net.Conn, waits []Network) bool {
	for {
		p.mu.Lock()
		alive, network, changed := p.conns[conn] && !p.closed, p.network, p.changed
		p.mu.Unlock()
		if !alive || !slices.Contains(waits, network) {
			return alive
		}
		<-changed
	}
}
