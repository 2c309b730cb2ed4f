package adminapi_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
)

// The workers of the tests are connected in memory. So a test can run in a bubble of package synctest: a worker that does not answer
// costs no time there, and one that does is never too slow, whatever else the machine has to do.

// listeners has the addresses at which somebody answers in memory.
var listeners sync.Map

// lastPort is the port of the last address in memory. All of them are on 127.0.0.1, which the certificates name.
var lastPort atomic.Int32

// listener is an address in memory.
type listener struct {
	address *net.TCPAddr
	waiting chan net.Conn // those that nobody has accepted yet
	closed  chan struct{}
	close   func()
}

func listen(t *testing.T) *listener {
	l := &listener{&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: int(lastPort.Add(1))}, make(chan net.Conn, 100), make(chan struct{}), nil}
	l.close = sync.OnceFunc(func() {
		listeners.Delete(l.address.String())
		close(l.closed)
	})
	listeners.Store(l.address.String(), l)
	t.Cleanup(l.close)
	return l
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.waiting:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	l.close()
	return nil
}

func (l *listener) Addr() net.Addr { return l.address }

// dial connects to an address in memory.
func dial(_ context.Context, network, address string) (net.Conn, error) {
	found, is := listeners.Load(address)
	if !is {
		return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.ECONNREFUSED}
	}
	ours, theirs := net.Pipe()
	found.(*listener).waiting <- local{theirs}
	return ours, nil
}

// local is a connection from this machine.
type local struct{ net.Conn }

func (local) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1} }

// start serves in memory until the test ends, and returns the URL.
func start(t *testing.T, handler http.Handler) string {
	return "http://" + startOn(t, listen(t), handler)
}

// startOn serves until the test ends, and returns the address.
func startOn(t *testing.T, l net.Listener, handler http.Handler) string {
	var running sync.WaitGroup
	server := &http.Server{Handler: handler, ConnState: func(_ net.Conn, now http.ConnState) {
		switch now {
		case http.StateNew:
			running.Add(1)
		case http.StateClosed:
			running.Done()
		}
	}}
	running.Go(func() { _ = server.Serve(l) }) // it ends with the listener
	t.Cleanup(func() {
		server.Close()
		running.Wait()
	})
	return l.Addr().String()
}

// silent accepts connections and never answers, as a worker does that is stopped.
func silent(t *testing.T) string { return "http://" + listen(t).address.String() }

// nowhere is a URL at which nobody answers.
func nowhere() string { return fmt.Sprint("http://127.0.0.1:", lastPort.Add(1)) }
