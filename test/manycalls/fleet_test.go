package manycalls

import (
	"context"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/manycalls"
)

// A fleet is the servers behind one address. New connections go to them in turn.
type fleet struct {
	t        *testing.T
	listener net.Listener

	mu      sync.Mutex
	servers []*server
	next    int
}

func newFleet(t *testing.T) *fleet {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	f := &fleet{t: t, listener: listener}
	go f.share()
	t.Cleanup(func() {
		_ = listener.Close()
		f.become()
	})
	return f
}

func (f *fleet) url() string { return "http://" + f.listener.Addr().String() }

func (f *fleet) share() {
	for {
		conn, err := f.listener.Accept()
		if err != nil {
			return
		}
		f.mu.Lock()
		if f.next++; len(f.servers) > 0 {
			s := f.servers[f.next%len(f.servers)]
			s.fresh.Add(1)
			s.connections <- &connection{Conn: conn, used: sync.OnceFunc(s.fresh.Done)} // it takes it at once, so none is lost when the servers change
		} else {
			conn.Close()
		}
		f.mu.Unlock()
	}
}

// become puts new servers in place of the old ones, which finish what they have begun.
func (f *fleet) become(kinds ...http.Handler) {
	f.t.Helper()
	var begun []*server
	for _, kind := range kinds {
		s := &server{connections: make(chan net.Conn), closed: make(chan struct{}), address: f.listener.Addr()}
		s.http.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(ctx, connectionKey{}, c)
		}
		s.http.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			r.Context().Value(connectionKey{}).(*connection).used()
			if r.Header.Get("Content-Type") == manycalls.Type {
				s.bundles.Add(1)
			}
			kind.ServeHTTP(w, r)
		})
		go func() { _ = s.http.Serve(s) }()
		begun = append(begun, s)
	}
	f.mu.Lock()
	old := f.servers
	f.servers = begun
	f.mu.Unlock()
	for _, s := range old {
		s.fresh.Wait()
		if err := s.http.Shutdown(context.Background()); err != nil {
			f.t.Error(err)
		}
	}
}

// bundles is how many requests with many calls the servers have got.
func (f *fleet) bundles() (all []int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, s := range f.servers {
		all = append(all, s.bundles.Load())
	}
	return all
}

// A server has the connections that a fleet gives it, as their listener.
type server struct {
	http        http.Server
	fresh       sync.WaitGroup // its connections without a request so far
	bundles     atomic.Int64
	connections chan net.Conn
	address     net.Addr
	once        sync.Once
	closed      chan struct{}
}

// A connection says when its first request has come. A server of net/http that shuts down hangs up on a request that it reads from then on.
// On a connection that was used before, the worker takes that for the end of an idle one and opens another; on a new one it is a failed call.
type connection struct {
	net.Conn
	used func()
}

type connectionKey struct{}

// Close is net.Conn's.
func (c *connection) Close() error {
	c.used()
	return c.Conn.Close()
}

// Accept is net.Listener's.
func (s *server) Accept() (net.Conn, error) {
	select {
	case conn := <-s.connections:
		return conn, nil
	case <-s.closed:
		return nil, net.ErrClosed
	}
}

// Close is net.Listener's.
func (s *server) Close() error {
	s.once.Do(func() { close(s.closed) })
	return nil
}

// Addr is net.Listener's.
func (s *server) Addr() net.Addr { return s.address }
