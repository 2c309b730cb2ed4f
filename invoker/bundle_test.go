package invoker

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"weak"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/certs"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// A bundleServer answers plain calls and bundles. What a call gets is up to answer, by its request.
type bundleServer struct {
	answer         func(r *http.Request, request string) (status int, body string)
	old            atomic.Bool // it knows no bundles
	closes         bool        // then it closes the connection, as Java's does when a handler throws
	plain, bundles atomic.Int64
}

func (s *bundleServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	if !s.old.Load() {
		w.Header().Set("Statefun-Calls", "1")
	}
	if r.Header.Get("Content-Type") != bundleType {
		s.plain.Add(1)
		status, text := s.answer(r, string(body))
		w.Header().Set("Content-Type", mediaType)
		w.WriteHeader(status)
		_, _ = io.WriteString(w, text)
		return
	}
	s.bundles.Add(1)
	if s.old.Load() && s.closes {
		panic(http.ErrAbortHandler)
	}
	if s.old.Load() {
		http.Error(w, "no such content type", http.StatusUnsupportedMediaType)
		return
	}
	w.Header().Set("Content-Type", bundleType)
	var all sync.WaitGroup
	var mu sync.Mutex
	for rest := body[4:]; len(rest) > 0; {
		number, length := binary.BigEndian.Uint32(rest), binary.BigEndian.Uint32(rest[4:])
		request := string(rest[8 : 8+length])
		rest = rest[8+length:]
		all.Go(func() {
			status, text := s.answer(r, request)
			mu.Lock()
			defer mu.Unlock()
			_, _ = w.Write(frame(number, status, text))
			w.(http.Flusher).Flush()
		})
	}
	all.Wait()
}

// frame is an answer in a bundle.
func frame(number uint32, status int, text string) []byte {
	b := binary.BigEndian.AppendUint32(nil, number)
	b = binary.BigEndian.AppendUint32(b, uint32(status))
	b = binary.BigEndian.AppendUint32(b, uint32(len(text)))
	return append(b, text...)
}

func echoes(_ *http.Request, request string) (int, string) { return 200, "to " + request }

// result is what came of a call.
type result struct {
	body string
	err  *Error
}

// together makes calls as the worker does: they share a request, and each one without an answer goes on by itself.
func together(t *testing.T, c *Caller, requests ...string) []result {
	return togetherIn(t.Context(), t, c, func(string) {}, requests...)
}

// togetherIn is together in a context. It tells ended of each call that has ended.
func togetherIn(ctx context.Context, t *testing.T, c *Caller, ended func(request string), requests ...string) []result {
	b, results := c.NewBundle(greeter), make([]result, len(requests))
	for _, r := range requests {
		if b == nil || !b.Add(writes(r)) {
			t.Errorf("no bundle takes %.20q", r)
			return results
		}
	}
	var all sync.WaitGroup
	b.Send(ctx, func(outcomes []Outcome) {
		for _, o := range outcomes {
			all.Go(func() {
				body, err := o.Body, error(nil)
				if !o.Answered {
					var reply Reply
					reply, err = c.Resume(ctx, anybody, []byte(requests[o.Number]), nil, o.First)
					body = reply.Body
				}
				results[o.Number].body = string(body)
				errors.As(err, &results[o.Number].err)
				ended(requests[o.Number])
			})
		}
	})
	all.Wait()
	return results
}

func writes(request string) func([]byte) ([]byte, error) {
	return func(dst []byte) ([]byte, error) { return append(dst, request...), nil }
}

// offered is a caller whose calls fail with their first attempt, and which knows that the server takes bundles.
func offered(t *testing.T, url string, tr module.Transport, s Shared) *Caller {
	t.Helper()
	e := endpointAt(url, tr)
	e.MaxAttempts = 1
	c, err := New(e, s)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	if _, err := c.Call(t.Context(), anybody, []byte("first"), nil); err != nil {
		t.Fatal(err)
	}
	tg, err := c.target(greeter)
	if err != nil {
		t.Fatal(err)
	}
	if !tg.bundling.taken.Load() {
		t.Fatal("the answer had the header, and the caller does not send bundles")
	}
	return c
}

func want(t *testing.T, got []result, bodies ...string) {
	t.Helper()
	for i, o := range got {
		if o.err != nil || o.body != bodies[i] {
			t.Errorf("call %d: %q, %v; want %q", i, o.body, o.err, bodies[i])
		}
	}
}

func TestCallsThatBeginTogetherShareARequest(t *testing.T) {
	for name, tr := range map[string]module.Transport{"async": async(), "okhttp": okhttp()} {
		for _, kind := range []string{"tcp", "unix", "tls"} {
			t.Run(name+"/"+kind, func(t *testing.T) {
				// The answers come in the order c, b, a.
				after := map[string]chan struct{}{"a": make(chan struct{}), "b": make(chan struct{})}
				s := &bundleServer{answer: func(_ *http.Request, request string) (int, string) {
					if wait := after[request]; wait != nil {
						<-wait
					}
					return 200, "to " + request
				}}
				tr, server := tr, httptest.NewUnstartedServer(s)
				defer server.Close()
				var url string
				switch kind {
				case "tls":
					authority := certs.NewAuthority(t)
					server.TLS = &tls.Config{Certificates: authority.Issue(t, certs.Request{Name: "server"}).TLS()}
					server.StartTLS()
					tr.TrustCACerts = authority.File
					url = server.URL
				case "unix":
					l, err := net.Listen("unix", filepath.Join(t.TempDir(), "f.sock"))
					if err != nil {
						t.Fatal(err)
					}
					server.Listener.Close()
					server.Listener = l
					server.Start()
					url = "http+unix://" + l.Addr().String() + "/statefun"
				default:
					server.Start()
					url = server.URL
				}
				metrics := NewMetrics(nil)
				c := offered(t, url, tr, Shared{Metrics: metrics})
				go func() {
					close(after["b"])
					close(after["a"])
				}()
				want(t, together(t, c, "a", "b", "c"), "to a", "to b", "to c")
				want(t, together(t, c, "d", "e"), "to d", "to e")
				if p, b := s.plain.Load(), s.bundles.Load(); p != 1 || b != 2 {
					t.Errorf("%d plain calls and %d bundles", p, b)
				}
				name := c.endpoint.Functions.String()
				if b, n := counted(t, metrics.bundles.WithLabelValues(name)), counted(t, metrics.bundled.WithLabelValues(name)); b != 2 || n != 5 {
					t.Errorf("the metrics have %v bundles with %v calls", b, n)
				}
				if opened := counted(t, metrics.opened.WithLabelValues(name)); opened != 1 {
					t.Errorf("%v connections were opened for calls one after the other", opened)
				}
			})
		}
	}
}

func TestACallAloneIsPlain(t *testing.T) {
	s := &bundleServer{answer: echoes}
	c := offered(t, answerWith(t, s.ServeHTTP).URL, async(), Shared{})
	for range 3 {
		want(t, together(t, c, "a"), "to a")
	}
	if s.bundles.Load() != 0 {
		t.Error("a call alone went as a bundle")
	}
}

func TestOneCallOfABundleFailsAlone(t *testing.T) {
	const large = 100_000
	slow := async()
	slow.Call = time.Second
	silent := okhttp()
	silent.Read = time.Second
	small := async()
	small.PayloadMaxBytes = large - 1
	status := func(status int) func(*http.Request) (int, string) {
		return func(*http.Request) (int, string) { return status, "so\nit is" }
	}
	hang := func(r *http.Request) (int, string) {
		<-r.Context().Done()
		return 500, ""
	}
	for name, tt := range map[string]struct {
		tr     module.Transport
		bad    func(*http.Request) (int, string)
		kind   string
		check  func(*Error) bool
		cancel bool
	}{
		"status 500":            {async(), status(500), KindStatus, func(e *Error) bool { return e.Status == 500 && strings.Contains(e.Error(), "so it is") }, false},
		"status 404":            {okhttp(), status(404), KindStatus, func(e *Error) bool { return e.Status == 404 }, false},
		"status 413":            {async(), status(413), KindRequestTooLarge, func(e *Error) bool { return errors.Is(e, ErrTooLarge) }, false},
		"status 429":            {async(), status(429), KindStatus, func(e *Error) bool { return e.TooMany }, false},
		"status 429, and when":  {async(), status(7<<16 | 429), KindStatus, func(e *Error) bool { return e.TooMany && e.RetryAfter == 7*time.Second }, false},
		"status 503, and when":  {async(), status(9999<<16 | 503), KindStatus, func(e *Error) bool { return e.TooMany && e.RetryAfter == longestRetryAfter }, false},
		"status 507":            {async(), status(507), KindAnswerTooLarge, nil, false},
		"status 503":            {async(), status(503), KindStatus, func(e *Error) bool { return !e.TooMany }, false},
		"its time is up":        {slow, hang, KindCallTimeout, nil, false},
		"nothing comes":         {silent, hang, KindReadTimeout, nil, false},
		"its context ends":      {async(), hang, KindCancelled, nil, true},
		"its answer is too big": {small, func(*http.Request) (int, string) { return 200, strings.Repeat("x", large) }, KindAnswerTooLarge, nil, false},
	} {
		t.Run(name, onVirtualClock(func(t *testing.T) {
			ended := make(chan struct{}, 1)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			s := &bundleServer{answer: func(r *http.Request, request string) (int, string) {
				if request != "bad" {
					return echoes(r, request)
				}
				defer func() { ended <- struct{}{} }()
				return tt.bad(r)
			}}
			server := memnet.NewServer(s)
			t.Cleanup(server.Close)
			c := offered(t, server.URL, tt.tr, Shared{Bodies: NewBodies(1 << 20), Dial: memnet.Dial})
			var good atomic.Int32
			got := togetherIn(ctx, t, c, func(string) {
				if good.Add(1) == 2 && tt.cancel {
					cancel()
				}
			}, "a", "bad", "b")
			want(t, []result{got[0], got[2]}, "to a", "to b")
			e := got[1].err
			if e == nil || e.Kind != tt.kind || tt.check != nil && !tt.check(e) || !strings.HasPrefix(e.URL, "http") {
				t.Errorf("the bad call: %q, %v; want kind %s", got[1].body, e, tt.kind)
			}
			until(t, "the end of the bad call's function", func() { <-ended }) // whose connection ends when nobody waits
			if s.bundles.Load() != 1 {
				t.Errorf("%d bundles", s.bundles.Load())
			}
			want(t, together(t, c, "c", "d"), "to c", "to d")
		}))
	}
}

func TestASlowCallOfABundleKeepsNobodyWaiting(t *testing.T) {
	leave := make(chan struct{})
	s := &bundleServer{answer: func(r *http.Request, request string) (int, string) {
		if request == "slow" {
			<-leave
		}
		return echoes(r, request)
	}}
	c := offered(t, answerWith(t, s.ServeHTTP).URL, async(), Shared{})
	var quick atomic.Int32
	until(t, "the end of the quick calls", func() {
		want(t, togetherIn(t.Context(), t, c, func(string) {
			if quick.Add(1) == 2 {
				close(leave)
			}
		}, "slow", "a", "b"), "to slow", "to a", "to b")
	})
	if s.bundles.Load() != 1 {
		t.Errorf("%d bundles", s.bundles.Load())
	}
}

func TestBundlesKeepTheirLimits(t *testing.T) {
	c := offered(t, answerWith(t, (&bundleServer{answer: echoes}).ServeHTTP).URL, async(), Shared{})
	for size, calls := range map[int]int{1: bundleCalls, 1000: bundleCalls, 4000: 123, BundledBytes: 15, BundledBytes + 1: 0} {
		b := c.NewBundle(greeter)
		for b.Add(writes(strings.Repeat("x", size))) {
		}
		if b.calls != calls || b.Full() != (calls > 0) || len(*b.request) != len(bundleStart)+calls*(callHead+size) || len(*b.request) > bundleBytes {
			t.Errorf("a bundle has %d calls of %d bytes, want %d; it has %d bytes", b.calls, size, calls, len(*b.request))
		}
	}
}

// A bundle that came back in parts would be followed by as many smaller ones.
func TestAnswersThatAreWrittenTogetherAreDeliveredTogether(t *testing.T) {
	var frames [][]byte
	for i := range 100 {
		frames = append(frames, frame(uint32(i), 200, strings.Repeat("x", 288)))
	}
	c := offered(t, scripted(t, bundleOK(30_000, frames...)).url(), async(), Shared{})
	b := c.NewBundle(greeter)
	for range frames {
		b.Add(writes("a"))
	}
	var parts []int
	b.Send(t.Context(), func(outcomes []Outcome) { parts = append(parts, len(outcomes)) })
	if !slices.Equal(parts, []int{100}) {
		t.Errorf("the answers are delivered in parts of %v", parts)
	}
}

// The attempt in the bundle is the first of the call.
func TestACallThatFailsInABundleIsTriedAgainByItself(t *testing.T) {
	s := &bundleServer{answer: func(r *http.Request, request string) (int, string) {
		if request == "bad" {
			return 500, "no"
		}
		return echoes(r, request)
	}}
	c := offered(t, answerWith(t, s.ServeHTTP).URL, async(), Shared{})
	c.endpoint.MaxAttempts = 3
	got := together(t, c, "a", "bad")
	want(t, got[:1], "to a")
	if e := got[1].err; e == nil || e.Attempts != 3 || s.bundles.Load() != 1 || s.plain.Load() != 1+2 {
		t.Errorf("%v, after %d bundles and %d plain calls", e, s.bundles.Load(), s.plain.Load())
	}
}

func TestFailuresBesideAnswersDoNotOpenTheCircuit(t *testing.T) {
	for answers, open := range map[int]bool{0: true, 1: false} {
		var frames [][]byte
		for i := range answers + 2*failingToOpen {
			frames = append(frames, frame(uint32(i), map[bool]int{true: 200, false: 503}[i < answers], ""))
		}
		c := offered(t, scripted(t, bundleOK(answerHead*len(frames), frames...)).url(), async(), Shared{})
		b := c.NewBundle(greeter)
		for range frames {
			b.Add(writes("a"))
		}
		var all []Outcome
		b.Send(t.Context(), func(outcomes []Outcome) { all = append(all, outcomes...) })
		for _, o := range all[answers:] {
			_, _ = c.Resume(t.Context(), protocol.Address{Type: greeter, ID: fmt.Sprint(o.Number)}, nil, nil, o.First)
		}
		if c.Circuit().Open() != open {
			t.Errorf("beside %d answers the circuit is %s", answers, c.Circuit().State())
		}
	}
}

func TestACallThatHangsKeepsNoAnswerOfItsBundle(t *testing.T) {
	leave := make(chan struct{})
	c := offered(t, answerWith(t, (&bundleServer{answer: func(_ *http.Request, request string) (int, string) {
		if request == "hangs" {
			<-leave
		}
		return 200, strings.Repeat("x", 1000)
	}}).ServeHTTP).URL, async(), Shared{})
	b := c.NewBundle(greeter)
	b.Add(writes("quick"))
	b.Add(writes("hangs"))
	bodies := make(chan weak.Pointer[byte], 2)
	var sending sync.WaitGroup
	defer sending.Wait()
	defer close(leave)
	sending.Go(func() { b.Send(t.Context(), func(o []Outcome) { bodies <- weak.Make(&o[0].Body[0]) }) })
	quick := <-bodies
	wait.Until(t, "the quick answer is collected", func() bool {
		runtime.GC()
		return quick.Value() == nil
	})
}

func TestAllCallsOfABundleThatIsNotAnsweredInTimeHaveFailed(t *testing.T) {
	onVirtualClock(func(t *testing.T) {
		s := &bundleServer{answer: func(r *http.Request, request string) (int, string) {
			if request != "first" {
				<-r.Context().Done()
			}
			return echoes(r, request)
		}}
		server := memnet.NewServer(s)
		t.Cleanup(server.Close)
		tr := okhttp()
		c, began := offered(t, server.URL, tr, Shared{Dial: memnet.Dial}), time.Now()
		for _, got := range together(t, c, "a", "b", "c") {
			if got.err == nil || got.err.Kind != KindReadTimeout {
				t.Errorf("%q, %v", got.body, got.err)
			}
		}
		if took := time.Since(began); took != tr.Read || s.plain.Load() != 1 {
			t.Errorf("%d plain calls, after %v", s.plain.Load(), took)
		}
		if c.NewBundle(greeter) != nil {
			t.Error("bundles go on, although a proxy may hold their answers back")
		}
	})(t)
}

func TestBundlesKeepTheLimitOfThePool(t *testing.T) {
	tr := async()
	tr.PoolSize = 2
	s := &bundleServer{answer: echoes}
	var open, most atomic.Int64
	server := httptest.NewUnstartedServer(s)
	server.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		switch state {
		case http.StateNew:
			most.Store(max(most.Load(), open.Add(1)))
		case http.StateClosed:
			open.Add(-1)
		}
	}
	server.Start()
	defer server.Close()
	c := offered(t, server.URL, tr, Shared{})
	var all sync.WaitGroup
	for i := range 50 {
		all.Go(func() {
			for range 20 {
				want(t, together(t, c, fmt.Sprint(i), "b"), fmt.Sprint("to ", i), "to b")
			}
		})
	}
	all.Wait()
	if most.Load() > 2 || s.bundles.Load() == 0 {
		t.Errorf("%d connections, %d bundles", most.Load(), s.bundles.Load())
	}
}

// As with plain calls, an endpoint is not taken for down because one connection could not be made.
func TestOneFailedConnectionIsOneFailure(t *testing.T) {
	b := &Bundle{calls: 5, unsettled: 5}
	b.settleRest(&Error{Kind: KindConnect})
	failed := 0
	for _, o := range b.outcomes {
		if o.First.failure != nil {
			failed++
		}
	}
	if failed != 1 || len(b.outcomes) != 5 {
		t.Errorf("%d of %d calls failed, want 1 of 5", failed, len(b.outcomes))
	}
}
