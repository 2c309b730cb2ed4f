package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/chaos/audit"
	"github.com/statefun-kafka/statefun-kafka/test/harness/history"
	"github.com/statefun-kafka/statefun-kafka/test/harness/load"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/proxy"
)

// serviceName is the HTTP egress by which functions ask the service of a run.
const serviceName = "e2e.load/service"

// How many requests there are to one that meets a fault of the service.
const (
	serviceFailsOneIn = 50  // before the effect
	serviceDropsOneIn = 100 // behind it: the connection breaks
	serviceHangsOneIn = 500 // and has no effect
)

// serviceTimeout is what the module gives an attempt.
const serviceTimeout = 2 * time.Second

// The ways in which the service answers nobody for a while. Others are those of the network.
const (
	serviceDown      = "down"      // 503
	serviceThrottles = "throttles" // 429, and says when to come again
)

// httpService is an HTTP service that functions ask about some of their entries. It answers with the key of the request, and notes each
// effect. Once in a run nobody gets an answer for some seconds.
type httpService struct {
	id     string // of its HTTP egress
	server *http.Server
	way    *proxy.Proxy // between the workers and it
	mood   atomic.Value // string; empty: it is well

	mu      sync.Mutex
	effects []audit.Delivery
}

func newHTTPService(id string) (*httpService, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("listen for requests of functions: %w", err)
	}
	s := &httpService{id: id}
	s.mood.Store("")
	s.server = &http.Server{Handler: s}
	go func() { _ = s.server.Serve(listener) }() // until it is closed
	if s.way, err = proxy.Listen(listener.Addr().String()); err != nil {
		return nil, errors.Join(err, s.server.Close())
	}
	return s, nil
}

func (s *httpService) close() {
	if s == nil {
		return
	}
	s.way.Close()
	_ = s.server.Close()
}

// egress is the module's document about it.
func (s *httpService) egress() string {
	if s == nil {
		return ""
	}
	return fmt.Sprintf(`---
kind: statefun-kafka.v1/http-egress
spec:
  id: %s
  url: http://%s/
  timeout: %v
`, s.id, s.way.Addr(), serviceTimeout)
}

// name is what functions call it; empty: there is none.
func (s *httpService) name() string {
	if s == nil {
		return ""
	}
	return s.id
}

func (s *httpService) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var e history.Entry
	if err := json.NewDecoder(r.Body).Decode(&e); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest) // mostly its worker was killed while it sent; any other gets an answer that is wrong
		return
	}
	if r.URL.Path == "/declined" {
		w.WriteHeader(http.StatusPaymentRequired)
		return
	}
	switch s.mood.Load() {
	case serviceDown:
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	case serviceThrottles:
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(http.StatusTooManyRequests)
		return
	}
	switch {
	case rand.IntN(serviceFailsOneIn) == 0:
		w.WriteHeader(http.StatusInternalServerError)
		return
	case rand.IntN(serviceHangsOneIn) == 0:
		<-r.Context().Done()
		return
	}
	key := r.Header.Get("Idempotency-Key")
	s.note(key, e)
	if rand.IntN(serviceDropsOneIn) == 0 {
		panic(http.ErrAbortHandler)
	}
	w.WriteHeader(http.StatusCreated)
	_, _ = w.Write([]byte(key))
}

func (s *httpService) note(key string, e history.Entry) {
	_, id, _ := strings.Cut(e.Address, "/")
	s.mu.Lock()
	defer s.mu.Unlock()
	s.effects = append(s.effects, audit.Delivery{ID: key, Sender: id, Value: e, By: "the service"})
}

// trouble lets a service answer nobody for a while, once.
func (r *run) trouble(ctx context.Context, s *httpService, seed uint64) {
	if s == nil {
		return
	}
	random := rand.New(rand.NewPCG(seed, 0x5e4))
	load := r.options.Load
	start := rand.New(rand.NewPCG(seed, 0x5e5)).Int64N(int64(load * 7 / 10))
	if !process.Pause(ctx, load/10+time.Duration(start)) {
		return
	}
	last := time.Second + time.Duration(random.Int64N(int64(3*time.Second)))
	end := func() { s.mood.Store("") }
	switch n := random.IntN(5); n {
	case 0, 1:
		mood := []string{serviceDown, serviceThrottles}[n]
		r.note("%s: %s for %v", s.id, mood, last.Round(time.Millisecond))
		s.mood.Store(mood)
	default:
		network := []proxy.Network{proxy.Refusing, proxy.Vanishing, proxy.Unanswered}[n-2]
		r.note("%s: %s for %v", s.id, []string{"refusing", "vanishing", "unanswered"}[n-2], last.Round(time.Millisecond))
		s.way.Set(network)
		end = func() { s.way.Set(proxy.Working) }
	}
	process.Pause(ctx, last)
	end()
}

// awaitAnswers waits until functions have the answers to all requests. When nothing moves any more it gives up, as awaitAll does.
func (r *run) awaitAnswers(ctx context.Context) bool {
	if r.service == nil {
		return true
	}
	began := time.Now()
	for {
		missing, quiet := r.entries.unanswered()
		if missing <= 0 {
			r.note("all requests to the service are answered %v later", time.Since(began).Round(time.Millisecond))
			return true
		}
		if min(quiet, time.Since(began)) > hangLimit {
			r.violate("hang", "%d requests to the service have no answer, where none had come for %v", missing, hangLimit)
			r.dumpWorkers()
			return false
		}
		if !process.Pause(ctx, 20*time.Millisecond) {
			return false
		}
	}
}

// checkService holds what the service got, and what functions got of it, against the entries.
func (r *run) checkService(list []history.Entry, f *figures) {
	if r.service == nil {
		return
	}
	r.service.mu.Lock()
	defer r.service.mu.Unlock()
	report := audit.CheckService(list, r.service.effects, r.entries.answers())
	for _, v := range report.Violations {
		r.violate(string(v.Rule), "%s", v.Text)
	}
	f.Asked, f.AskedAgain = report.Answers, report.Again
	r.note("the service had %d requests, %d of them again; functions have %d answers", report.Deliveries, report.Again, report.Answers)
}

// unanswered counts the requests without an answer, and tells for how long none has come.
func (e *entries) unanswered() (missing int, quiet time.Duration) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, entry := range e.log.Entries() {
		if load.Asks(entry) {
			missing++
		}
	}
	return missing - len(e.replies), time.Since(e.last)
}

// answers are those of the service, in the order in which they came to each address.
func (e *entries) answers() []load.Reply {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.replies[:len(e.replies):len(e.replies)]
}
