// Package memnet is TCP on loopback without the kernel, for tests on the virtual clock of testing/synctest. A goroutine that waits for a socket
// stops that clock, and one that waits for a connection of this package does not.
//
// It is closer to TCP than net.Pipe and kfake.VirtualNetwork are. A write does not wait for the reader, and
// what was written is still read after the writer has closed. Errors are the kernel's. Bytes take time, so that a client that asks again
// at once does not stop the clock, and so that a commit is under way for a while.
//
// All tests of a process share the ports, as they share those of a machine. Connections and listeners belong to the test that made them.
package memnet

import (
	"context"
	"math/rand/v2"
	"net"
	"os"
	"strconv"
	"sync"
	"syscall"
	"time"
)

// Each write arrives after a random delay between these times.
const (
	quickest = 50 * time.Microsecond
	slowest  = 500 * time.Microsecond
)

func delay() time.Duration { return quickest + rand.N(slowest-quickest) }

// firstPort is the first port that FreePort gives. The others follow in turn, so a port that was closed stays free.
const firstPort = 1024

var ports = struct {
	sync.Mutex
	last      int
	listening map[int]*listener
}{last: firstPort - 1, listening: map[int]*listener{}}

// FreePort gives a port that nobody else is given.
func FreePort() int {
	ports.Lock()
	defer ports.Unlock()
	for {
		ports.last = max((ports.last+1)%(1<<16), firstPort)
		if ports.listening[ports.last] == nil {
			return ports.last
		}
	}
}

func addressOf(port int) *net.TCPAddr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port} }

// portOf ignores the host: this network has only one.
func portOf(address string) (int, error) {
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(port)
}

type listener struct {
	port    int
	backlog chan net.Conn
	closed  chan struct{}
}

// Listen is net.Listen.
func Listen(network, address string) (net.Listener, error) {
	port, err := portOf(address)
	if err != nil {
		return nil, &net.OpError{Op: "listen", Net: network, Err: err}
	}
	if port == 0 {
		port = FreePort()
	}
	ports.Lock()
	defer ports.Unlock()
	if ports.listening[port] != nil {
		return nil, &net.OpError{Op: "listen", Net: network, Addr: addressOf(port), Err: os.NewSyscallError("bind", syscall.EADDRINUSE)}
	}
	l := &listener{port: port, backlog: make(chan net.Conn, 4096), closed: make(chan struct{})}
	ports.listening[port] = l
	return l, nil
}

func (l *listener) Addr() net.Addr { return addressOf(l.port) }

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.backlog:
		return c, nil
	case <-l.closed:
		return nil, &net.OpError{Op: "accept", Net: "tcp", Addr: l.Addr(), Err: net.ErrClosed}
	}
}

func (l *listener) Close() error {
	ports.Lock()
	defer ports.Unlock()
	if ports.listening[l.port] != l {
		return &net.OpError{Op: "close", Net: "tcp", Addr: l.Addr(), Err: net.ErrClosed}
	}
	delete(ports.listening, l.port)
	close(l.closed)
	for {
		select {
		case c := <-l.backlog:
			c.Close()
		default:
			return nil
		}
	}
}

// Dial is the DialContext of a net.Dialer.
func Dial(ctx context.Context, network, address string) (net.Conn, error) {
	port, err := portOf(address)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	time.Sleep(delay())
	if ctx.Err() != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Addr: addressOf(port), Err: ctx.Err()}
	}
	ports.Lock()
	defer ports.Unlock()
	if l := ports.listening[port]; l != nil {
		near, far := pair(addressOf(port))
		select {
		case l.backlog <- far:
			return near, nil
		default:
		}
	}
	return nil, &net.OpError{Op: "dial", Net: network, Addr: addressOf(port), Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
}
