package invoker

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

var greeter = protocol.TypeName{Namespace: "example", Name: "greeter"}

// anybody is an address of the greeter.
var anybody = protocol.Address{Type: greeter, ID: "anybody"}

// okhttp and async are the transports of the reference, with time-outs that a busy machine does not reach.
func okhttp() module.Transport {
	return module.Transport{Kind: module.TransportOkHTTP, Call: 2 * wait.Patience, Connect: wait.Patience, Read: wait.Patience, Write: wait.Patience,
		PoolSize: 1024, PoolTTL: time.Hour, FollowRedirects: true}
}

func async() module.Transport {
	return module.Transport{Kind: module.TransportAsync, Call: 2 * wait.Patience, Connect: wait.Patience,
		PoolSize: 1024, PoolTTL: time.Hour, PayloadMaxBytes: 32 << 20}
}

// onVirtualClock makes a subtest that runs on a virtual clock, where a time-out comes exactly when it is due. Its servers must be in memory.
func onVirtualClock(test func(*testing.T)) func(*testing.T) {
	return func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			t.Cleanup(func() { time.Sleep(time.Second) }) // the clock stops with the test, and a server may still be in a pause
			test(t)
		})
	}
}

// within shortens the budget, and the other time-outs as far as they must.
func within(d time.Duration, t module.Transport) module.Transport {
	t.Call = d
	t.Connect, t.Read, t.Write = min(t.Connect, d), min(t.Read, d), min(t.Write, d)
	return t
}

// endpointAt is an endpoint for all functions of the namespace example.
func endpointAt(url string, tr module.Transport) *module.Endpoint {
	return &module.Endpoint{Functions: module.Pattern{Namespace: "example", Name: "*"}, URLPathTemplate: url, Transport: tr}
}

func newCaller(tb testing.TB, url string, tr module.Transport) *Caller {
	tb.Helper()
	return callerWith(tb, endpointAt(url, tr), Shared{})
}

func callerWith(tb testing.TB, e *module.Endpoint, s Shared) *Caller {
	tb.Helper()
	c, err := New(e, s)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(c.Close)
	return c
}

// call calls the greeter and holds the answer against what is wanted.
func call(t *testing.T, c *Caller, want string) {
	t.Helper()
	got, err := c.Call(t.Context(), anybody, []byte("request"), nil)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want {
		t.Fatalf("answer %.100q, want %.100q", got, want)
	}
}

// fails calls the greeter and returns the error, which must be of one of the kinds.
func fails(t *testing.T, c *Caller, kinds ...string) *Error {
	t.Helper()
	body, err := c.Call(t.Context(), anybody, []byte("request"), nil)
	var e *Error
	if !errors.As(err, &e) {
		t.Fatalf("answer %.100q, error %v; want an *Error", body, err)
	}
	for _, k := range kinds {
		if e.Kind == k {
			return e
		}
	}
	t.Fatalf("error %v is of kind %s, want %v", e, e.Kind, kinds)
	return nil
}

// answerWith serves the protocol: what the handler writes, as the protocol's media type.
func answerWith(tb testing.TB, h http.HandlerFunc) *httptest.Server {
	s := httptest.NewServer(h)
	tb.Cleanup(s.Close)
	return s
}

func echo(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", mediaType)
	body, _ := io.ReadAll(r.Body) // whole, before a byte is written: net/http throws away what comes later
	_, _ = w.Write(body)
}

// A rawServer answers with bytes, right or wrong.
type rawServer struct {
	net.Listener    // nil: it is in memory
	serve           func(s *rawServer, c net.Conn, r *bufio.Reader)
	conns, requests atomic.Int64
	ending          chan struct{} // closed with the test

	mu   sync.Mutex // guards what follows
	open map[net.Conn]bool
	done sync.WaitGroup
}

// serveRaw starts a server that calls serve for each connection and closes the connection when it returns. The network is tcp, unix or
// memory, where a connection is a pipe: bytes take no time, and a write waits for the reader.
func serveRaw(tb testing.TB, network string, serve func(s *rawServer, c net.Conn, r *bufio.Reader)) *rawServer {
	tb.Helper()
	s := &rawServer{serve: serve, open: map[net.Conn]bool{}, ending: make(chan struct{})}
	tb.Cleanup(s.end)
	if network == "memory" {
		return s
	}
	address := "127.0.0.1:0"
	if network == "unix" {
		address = filepath.Join(tb.TempDir(), "f.sock")
	}
	var err error
	if s.Listener, err = net.Listen(network, address); err != nil {
		tb.Fatal(err)
	}
	s.done.Go(func() {
		for c, err := s.Accept(); err == nil; c, err = s.Accept() {
			s.take(c)
		}
	})
	return s
}

func (s *rawServer) take(c net.Conn) {
	s.conns.Add(1)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open[c] = true
	s.done.Go(func() {
		s.serve(s, c, bufio.NewReader(c))
		c.Close()
	})
}

func (s *rawServer) end() {
	close(s.ending)
	if s.Listener != nil {
		s.Close()
	}
	s.mu.Lock()
	for c := range s.open {
		c.Close()
	}
	s.mu.Unlock()
	s.done.Wait()
}

// dial connects to a server in memory.
func (s *rawServer) dial(context.Context, string, string) (net.Conn, error) {
	near, far := net.Pipe()
	s.take(far)
	return near, nil
}

// caller calls a server in memory.
func (s *rawServer) caller(tb testing.TB, tr module.Transport) *Caller {
	tb.Helper()
	return callerWith(tb, endpointAt(s.url(), tr), Shared{Dial: s.dial})
}

func (s *rawServer) url() string {
	if s.Listener == nil {
		return "http://function.test/statefun"
	}
	if s.Addr().Network() == "unix" {
		return "http+unix://" + s.Addr().String() + "/statefun"
	}
	return "http://" + s.Addr().String() + "/statefun"
}

// readRequest reads one request: head as it came, and body. ok is false at the end of the connection.
func (s *rawServer) readRequest(r *bufio.Reader) (head string, body []byte, ok bool) {
	var b strings.Builder
	length := 0
	for {
		line, err := r.ReadString('\n')
		if err != nil {
			return "", nil, false
		}
		b.WriteString(line)
		if v, found := strings.CutPrefix(line, "content-length: "); found {
			length, _ = strconv.Atoi(strings.TrimSpace(v))
		}
		if line == "\r\n" {
			break
		}
	}
	body = make([]byte, length)
	if _, err := io.ReadFull(r, body); err != nil {
		return "", nil, false
	}
	s.requests.Add(1)
	return b.String(), body, true
}

// each answers every request of every connection with the same bytes, and ends the connection after it if they say so.
func each(answer string) func(*rawServer, net.Conn, *bufio.Reader) {
	return func(s *rawServer, c net.Conn, r *bufio.Reader) {
		for {
			if _, _, ok := s.readRequest(r); !ok {
				return
			}
			if _, err := io.WriteString(c, answer); err != nil || strings.Contains(answer, "connection: close") || strings.HasPrefix(answer, "!") {
				return
			}
		}
	}
}

// ok is a good answer with the body.
func ok(body string) string {
	return "HTTP/1.1 200 OK\r\nContent-Type: application/octet-stream\r\nContent-Length: " + strconv.Itoa(len(body)) + "\r\n\r\n" + body
}

// until runs f in a goroutine and fails the test when it hangs.
func until(t *testing.T, what string, f func()) {
	t.Helper()
	done := make(chan struct{})
	go func() { f(); close(done) }()
	wait.Receive(t, what, done)
}

func cancelled(parent context.Context) context.Context {
	ctx, cancel := context.WithCancel(parent)
	cancel()
	return ctx
}
