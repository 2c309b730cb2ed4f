package conformance

import (
	"compress/gzip"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

func sectionE() []Case {
	const jitter = "pauses vary by up to half, so that addresses that fail together do not retry together"
	const refusedForNumber = "After 429, and 503 with Retry-After, the pause uses up neither the time of the call nor maxAttempts"
	give := []string{"onFailure: dead-letter"}
	return append([]Case{
		{ID: "E3", Shows: "http://host uses port 80 and the request target /", Alone: true, Run: bareHost},
		{ID: "E4", Shows: "the Host header has the port, unless it is 80 or 443", Alone: true, Run: hostHeader},
		{
			ID: "E5", Shows: "async: connections are refused for a second, then the call succeeds",
			Differs: jitter, Alone: true, Run: refusedForAWhile,
		},
		{ID: "E6", Shows: "async: a connection that breaks uses only its share of the call's time", Endpoint: give, Run: disconnected},
		{
			ID: "E7", Shows: "async: the time of a call is used up",
			Differs:  "onFailure applies to that address. StateFun restarts the job",
			Endpoint: append(async("call: 400ms", "connect: 400ms"), give...), Run: budgetUsedUp,
		},
		{
			ID: "E8", Shows: "async: all connections of the pool are in use",
			Differs:  "further calls wait for a connection and do not fail",
			Endpoint: async("pool_size: 1", "connect: 200ms"), Run: poolOfOne,
		},
		{
			ID: "E9", Shows: "async: the statuses 404 and 400 are retried", Endpoint: threeAttempts,
			Run: func(l *lab) { statuses(l, true, 404, 400) },
		},
		{
			ID: "E10", Shows: "okhttp: the statuses 404 and 400 fail at once", Endpoint: okhttpEndpoint(give...),
			Run: func(l *lab) { statuses(l, false, 404, 400) },
		},
		{
			ID: "E11", Shows: "okhttp: the statuses 409, 420, 408, 429, 499, 500, 502, 503 and 599 are retried",
			Differs:  jitter + ". " + refusedForNumber,
			Endpoint: okhttpEndpoint(), Run: okhttpTriesAgain,
		},
		{
			ID: "E12", Shows: "pauses between attempts fit into the time of the call",
			Differs:  "pauses are at most 2 s, and leave time for a last attempt. In StateFun the last pause may use up the time",
			Endpoint: append(async("call: 3s", "connect: 1s"), give...), Run: pausesWithinTheBudget,
		},
		{ID: "E13", Shows: "status 200 with text/plain: okhttp fails at once, async retries", Alone: true, Plain: true, Run: plainText},
		{ID: "E14", Shows: "async: the content type Application/Octet-Stream is accepted, with ; charset=utf-8 it is not", Endpoint: threeAttempts, Plain: true, Run: contentTypes},
		{
			ID: "E15", Shows: "async: an answer of 40 MB", Endpoint: give, Run: largeAnswer,
			Differs: "the attempt fails at once, because the next answer would be as large, and a batch is retried in halves. StateFun repeats the call until its time is used up",
		},
		{ID: "E16", Shows: "async: a request of 40 MB is sent", Alone: true, Run: largeRequest},
		{ID: "E17", Shows: "an answer with gzip encoding is decoded", Alone: true, Run: gzipped},
		{ID: "E18", Shows: "status 302: async fails and retries, okhttp follows it", Alone: true, Run: redirected},
	}, append(sectionESockets(), sectionETLS()...)...)
}

// sectionESockets has the Unix sockets and what is refused or decided when the module is read.
func sectionESockets() []Case {
	return []Case{
		{ID: "E24", Shows: "http+unix:///some/path.sock is that socket and the path /", Alone: true, Run: func(l *lab) { unixSocket(l, "", "/") }},
		{ID: "E25", Shows: "http+unix:///some/path.sock/hello has the path /hello", Alone: true, Run: func(l *lab) { unixSocket(l, "/hello", "/hello") }},
		{
			ID: "E26", Shows: "http+unix:///some/path/hello names no .sock file", Differs: differsAtLoad, Alone: true,
			Run: func(l *lab) {
				l.refused(endpoint("e26/*", "http+unix:///some/path/hello", okhttpEndpoint()...)+egress("e26/out"), ".sock")
			},
		},
		{
			ID: "E27", Shows: "okhttp: timeouts {call: 5s} is shorter than the default of read, 10 s", Differs: differsAtLoad, Alone: true,
			Run: func(l *lab) {
				l.refused(endpoint("e27/*", "http://h/", okhttpWith("{call: 5s}")...), "10s by default", "shorter than read")
			},
		},
		{
			ID: "E28", Shows: "okhttp: timeouts {read: 0s}", Differs: differsAtLoad, Alone: true,
			Run: func(l *lab) {
				l.refused(endpoint("e28/*", "http://h/", okhttpWith("{read: 0s}")...), "read")
			},
		},
		{
			ID: "E29", Shows: "async: call: 30s together with timeouts {connect: 1s} gives a call of one minute", Alone: true,
			Differs: "`validate` also warns that call has no effect",
			Run:     timeoutsObjectWins,
		},
	}
}

const differsAtLoad = "the module is rejected, with the line. StateFun fails at the first message"

// okhttpEndpoint are the lines of an endpoint that is called with okhttp; the transport stands last.
func okhttpEndpoint(lines ...string) []string {
	return append(lines, okhttpWith("{call: 1min, connect: 1min, read: 1min, write: 1min}")...)
}

// okhttpWith are the lines of an okhttp transport with these time-outs.
func okhttpWith(timeouts string) []string {
	return []string{"transport:", "  type: io.statefun.transports.v1/okhttp", "  timeouts: " + timeouts}
}

// site is a server of a case's own, and what it was asked.
type site struct {
	*httptest.Server
	mu    sync.Mutex
	asked []*http.Request
}

func (s *site) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	s.mu.Lock()
	s.asked = append(s.asked, r)
	s.mu.Unlock()
	w.Header().Set("Content-Type", "application/octet-stream")
}

func newSite(l *lab, handler http.Handler) *site {
	s := &site{}
	if handler == nil {
		handler = s
	}
	s.Server = httptest.NewServer(handler)
	l.Cleanup(s.Close)
	return s
}

// first waits for the first request.
func (s *site) first(l *lab) (r *http.Request) {
	l.Helper()
	wait.Until(l, "a request", func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		if len(s.asked) > 0 {
			r = s.asked[0]
		}
		return r != nil
	})
	return r
}

// serve starts the worker of a case with these endpoints, whose functions ns/names all get each record.
func (l *lab) serve(names string, endpoints ...string) {
	l.Helper()
	var targets []string
	for _, name := range strings.Fields(names) {
		targets = append(targets, l.fn(name))
	}
	documents := append([]string{application(), egress("conformance/out")}, endpoints...)
	l.start(append(documents, ingress(l.ns+"/in", route{l.in(), targets}))...)
}

func bareHost(l *lab) {
	s := newSite(l, nil)
	l.serve("f g", endpoint("e3/f", s.URL), endpoint("e3/g", "http://127.77.77.77", "maxAttempts: 1"))
	l.send("x", "one")
	r := s.first(l)
	equal(l, "request target", r.RequestURI, "/")
	equal(l, "TLS", r.TLS != nil, false)
	if _, err := l.worker.logged(`127\.77\.77\.77:(80): connect`); err != nil {
		l.Error(err)
	}
}

func hostHeader(l *lab) {
	s := newSite(l, nil)
	endpoints, names := []string{endpoint("e4/f", s.URL+"/x")}, "f"
	usual := &site{}
	// Only some machines let a test listen there; the invoker's own tests have this half on all of them.
	if listener, err := net.Listen("tcp", "127.0.0.1:80"); err == nil {
		usual.Server = &httptest.Server{Listener: listener, Config: &http.Server{Handler: usual}}
		usual.Start()
		l.Cleanup(usual.Close)
		endpoints, names = append(endpoints, endpoint("e4/g", "http://127.0.0.1:80/x")), "f g"
	}
	l.serve(names, endpoints...)
	l.send("x", "one")
	equal(l, "host", s.first(l).Host, s.Listener.Addr().String())
	if usual.Server != nil {
		equal(l, "host at port 80", usual.first(l).Host, "127.0.0.1")
	}
}

func refusedForAWhile(l *lab) {
	address := realkafka.FreeAddress(l.T)
	l.serve("f", endpoint("e5/f", "http://"+address+"/"))
	l.script(broken(), broken(), result(l.output("x", "done")))
	l.send("x", "one")
	l.awaitMetricAtLeast(5, "statefun_invoker_failures_total", `kind="connect"`)
	listener, err := net.Listen("tcp", address)
	if err != nil {
		l.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { l.functions.serve(w, r, "f") })}
	go func() { _ = server.Serve(listener) }()
	l.Cleanup(func() { _ = server.Close() })
	l.written(1)
	calls := l.called(3)
	for _, c := range calls {
		equal(l, "body", string(c.body), string(calls[0].body))
	}
	metric, _ := l.worker.Metric("statefun_worker_parked_addresses")
	equal(l, "parked addresses", metric, 0)
}

func disconnected(l *lab) {
	gone := false
	l.answer("f", func(call) reply {
		if !gone {
			gone = true
			panic(http.ErrAbortHandler) // the connection ends without an answer
		}
		return result(l.output("x", "done"))
	})
	l.send("x", "one")
	l.written(1)
	equal(l, "calls", len(l.called(2)), 2)
}

func budgetUsedUp(l *lab) {
	g := l.hold("f", func(call) reply { return done() })
	defer g.release()
	l.send("x", "one")
	dead := l.deadLetters(1)[0]
	equal(l, "topic", header(dead, "statefun.dead-letter/topic"), l.in())
	// On a busy machine the time can be up before there is a connection.
	reason, calls := header(dead, "statefun.dead-letter/reason"), len(l.called(0))
	if calls > 1 || reason != "call-timeout" && (reason != "connect-timeout" || calls > 0) {
		l.Errorf("%d calls have ended with the reason %s, want one and call-timeout", calls, reason)
	}
}

func poolOfOne(l *lab) {
	g := l.hold("f", func(c call) reply { return result(l.output(c.Target.ID, "done")) })
	l.send("x", "one")
	l.called(1)
	l.send("y", "two")
	l.arrived(2)
	time.Sleep(400 * time.Millisecond) // twice the time for a connection; that nothing is called has no event
	equal(l, "calls at once", len(l.called(1)), 1)
	g.release()
	l.written(2)
	equal(l, "calls", len(l.called(2)), 2)
}

// statuses answers one address after the other with a status, and looks whether that is tried again.
func statuses(l *lab, again bool, all ...int) {
	l.answer("f", func(c call) reply {
		var status int
		_, _ = fmt.Sscan(c.Target.ID, &status)
		return reply{status: status}
	})
	for _, status := range all {
		l.send(fmt.Sprint(status), "one")
	}
	for _, dead := range l.deadLetters(len(all)) {
		equal(l, "reason", header(dead, "statefun.dead-letter/reason"), "status")
	}
	attempts := map[string]int{}
	for _, c := range l.called(len(all)) {
		attempts[c.Target.ID]++
	}
	for id, n := range attempts {
		if (n > 1) != again {
			l.Errorf("%s: %d attempts", id, n)
		}
	}
}

func okhttpTriesAgain(l *lab) {
	all := []int{409, 420, 408, 429, 499, 500, 502, 503, 599}
	attempts := map[string][]time.Time{}
	var mu sync.Mutex
	l.answer("f", func(c call) reply {
		mu.Lock()
		defer mu.Unlock()
		attempts[c.Target.ID] = append(attempts[c.Target.ID], c.at)
		if len(attempts[c.Target.ID]) == 4 {
			return result(l.output(c.Target.ID, "done"))
		}
		var status int
		_, _ = fmt.Sscan(c.Target.ID, &status)
		return reply{status: status}
	})
	for _, status := range all {
		l.send(fmt.Sprint(status), "one")
	}
	l.written(len(all))
	mu.Lock()
	defer mu.Unlock()
	for id, at := range attempts {
		equal(l, "attempts at "+id, len(at), 4)
		for i, pause := range []time.Duration{10 * time.Millisecond, 20 * time.Millisecond, 40 * time.Millisecond} {
			if got := at[i+1].Sub(at[i]); got < pause/2 {
				l.Errorf("%s: pause %d took %v, want about %v", id, i, got, pause)
			}
		}
	}
}

// pausesWithinTheBudget checks what holds on any machine: a slow one makes fewer attempts, and gives up later. The tests of package
// invoker count the attempts, on the virtual clock.
func pausesWithinTheBudget(l *lab) {
	l.answer("f", func(call) reply { return broken() })
	sent := time.Now()
	l.send("x", "one")
	l.deadLetters(1)
	if took := time.Since(sent); took < 2*time.Second {
		l.Errorf("the call was given up after %v, the budget is 3 s", took)
	}
	if n := len(l.called(0)); n > 15 {
		l.Errorf("%d attempts in 3 s, pauses double from 4 ms", n)
	}
}

func plainText(l *lab) {
	for _, name := range []string{"okhttp", "async"} {
		l.answer(name, func(call) reply { return reply{contentType: "text/plain", body: []byte("hello")} })
	}
	l.serve("okhttp async",
		endpoint("e13/okhttp", l.url(), okhttpEndpoint("onFailure: dead-letter")...),
		endpoint("e13/async", l.url(), threeAttempts...))
	l.send("x", "one")
	for _, dead := range l.deadLetters(2) {
		equal(l, "reason", header(dead, "statefun.dead-letter/reason"), "content-type")
	}
	equal(l, "attempts of okhttp", len(l.calledFor("okhttp", 1)), 1)
	l.calledFor("async", 3)
}

func contentTypes(l *lab) {
	l.answer("f", func(c call) reply {
		r := result(l.output(c.Target.ID, "done"))
		r.contentType = c.Target.ID
		return r
	})
	l.send("Application/Octet-Stream", "one")
	l.send("application/octet-stream; charset=utf-8", "one")
	equal(l, "accepted", string(l.written(1)[0].Key), "Application/Octet-Stream")
	equal(l, "refused", string(l.deadLetters(1)[0].Key), "application/octet-stream; charset=utf-8")
	equal(l, "outputs", len(l.written(1)), 1)
}

func largeAnswer(l *lab) {
	large := make([]byte, 40_000_000)
	l.answer("f", func(call) reply { return reply{body: large} })
	l.send("x", "one")
	equal(l, "reason", header(l.deadLetters(1)[0], "statefun.dead-letter/reason"), "answer-too-large")
	equal(l, "calls", len(l.called(1)), 1)
}

// largeRequest fills states until a request that carries them all has more than 40 MB.
func largeRequest(l *lab) {
	const states, each, atOnce = 46, 900_000, 6
	value := strings.Repeat("v", each)
	names := make([]string, states)
	for i := range names {
		names[i] = fmt.Sprint("s", i)
	}
	l.answer("f", func(c call) reply {
		var lacking []string
		if len(c.States) < states {
			for _, name := range names {
				lacking = append(lacking, spec(name, ""))
			}
			return incomplete(lacking...)
		}
		for _, s := range c.States {
			if s.Value == nil && len(lacking) < atOnce {
				lacking = append(lacking, set(s.Name, value))
			}
		}
		if len(lacking) == 0 {
			return result(l.output("x", fmt.Sprint(len(c.body) > 40_000_000)))
		}
		return result(append(lacking, message("e16/f", "x", "again"))...)
	})
	l.start()
	l.send("x", "one")
	equal(l, "a request of 40 MB", string(l.written(1)[0].Value), "true")
}

func gzipped(l *lab) {
	s := newSite(l, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
			http.Error(w, "not asked for", http.StatusBadRequest)
			return
		}
		w.Header().Set("Content-Type", "application/octet-stream")
		w.Header().Set("Content-Encoding", "gzip")
		z := gzip.NewWriter(w)
		_, _ = z.Write(result(l.output(strings.Trim(r.URL.Path, "/"), "decoded")).body)
		_ = z.Close()
	}))
	l.serve("okhttp async", endpoint("e17/okhttp", s.URL+"/okhttp", okhttpEndpoint()...), endpoint("e17/async", s.URL+"/async"))
	l.send("x", "one")
	for _, r := range l.written(2) {
		equal(l, string(r.Key), string(r.Value), "decoded")
	}
}

func redirected(l *lab) {
	s := newSite(l, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/from" {
			http.Redirect(w, r, "/to", http.StatusFound)
			return
		}
		result(l.output(r.Method, "followed")).write(w)
	}))
	l.serve("okhttp async", endpoint("e18/okhttp", s.URL+"/from", okhttpEndpoint()...),
		endpoint("e18/async", s.URL+"/from", threeAttempts...))
	l.send("x", "one")
	equal(l, "method at the end of the redirect", string(l.written(1)[0].Key), http.MethodPost)
	equal(l, "async", header(l.deadLetters(1)[0], "statefun.dead-letter/address"), "e18/async/x")
}

func unixSocket(l *lab, suffix, path string) {
	file := filepath.Join(l.TempDir(), "path.sock")
	listener, err := net.Listen("unix", file)
	if err != nil {
		l.Fatal(err)
	}
	s := &site{}
	s.Server = &httptest.Server{Listener: listener, Config: &http.Server{Handler: s}}
	s.Start()
	l.Cleanup(s.Close)
	l.serve("f", endpoint(l.fn("f"), "http+unix://"+file+suffix, okhttpEndpoint()...))
	l.send("x", "one")
	equal(l, "path", s.first(l).RequestURI, path)
}

func timeoutsObjectWins(l *lab) {
	documents := l.documents()
	documents[1] = endpoint(l.ns+"/*", l.url(), async("call: 30s", "timeouts: {connect: 1s}")...)
	l.accepted(strings.Join(documents, ""), "call", "the timeouts object stands for call and connect")
}

// awaitMetricAtLeast waits until a metric has reached a value.
func (l *lab) awaitMetricAtLeast(want float64, parts ...string) {
	l.Helper()
	wait.Until(l, fmt.Sprintf("%v to reach %v", parts, want), func() bool {
		got, ok := l.worker.Metric(parts...)
		return ok && got >= want
	})
}
