package httpin

import (
	"bytes"
	"context"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/recordsize"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/task/states"
	"github.com/statefun-kafka/statefun-kafka/internal/task/web"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/reading"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/router"
)

// application has one partition with committed rows, and workers of which one may own it.
type application struct {
	t       *testing.T
	mu      sync.Mutex
	rows    map[string][]byte
	owner   atomic.Pointer[fake]
	workers map[string]*fake
}

func newApplication(t *testing.T) *application {
	return &application{t: t, rows: map[string][]byte{}, workers: map[string]*fake{}}
}

// Get is rows.Store's.
func (a *application) Get(key []byte) ([]byte, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.rows[string(key)], nil
}

// ScanBack is rows.Store's. Only maps need it, and there are none here.
func (*application) ScanBack(_, _ []byte, _ int, _ func(key, value []byte) error) error { return nil }

// Scan is rows.Store's. Nothing waits on disk here, but requests expire.
func (a *application) Scan(from, to []byte, limit int, visit func(key, value []byte) error) error {
	if from[0] != state.KindExpiry {
		return nil
	}
	a.mu.Lock()
	rows := maps.Clone(a.rows)
	a.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(rows)) {
		if key < string(from) || key >= string(to) || limit == 0 {
			continue
		}
		if err := visit([]byte(key), rows[key]); err != nil {
			return err
		}
		limit--
	}
	return nil
}

// fake is a worker whose transactions a test ends.
type fake struct {
	*Service
	name     string
	app      *application
	posts    chan func()
	registry *prometheus.Registry

	readable   []string // the states of shop/account that clients can read
	budget     *reading.Budget
	function   func(*fake, message)  // what a call does; nil: calls are not made
	unreadable atomic.Pointer[error] // what Task would return now; the loop publishes it, because reads do not go through the loop

	// The loop's.
	task      *task.Task
	ready     []*task.Queue
	changed   []*web.Request
	held      bool // transactions do not end by themselves
	full      bool
	filled    protocol.TypeName // of which too much waits
	stopping  bool
	restoring bool
	failure   error
}

// message is one that the function gets.
type message struct {
	caller   *protocol.Address
	typename string
	value    string
}

var account = protocol.TypeName{Namespace: "shop", Name: "account"}

func ingress() module.HTTPIngress {
	return module.HTTPIngress{
		Position: module.Position{File: "shop.yaml", Line: 7}, Listen: "127.0.0.1:0", Wait: 30 * time.Second, KeepAnswers: time.Hour, MaxBodyBytes: 1000, MaxOpen: 100,
		Functions: []module.HTTPFunction{
			{Function: account, ValueType: "shop/Pay", Answer: true, Types: []string{"shop/PayV2", "shop/Refund", protocol.TypeString, protocol.TypeInt}},
			{Function: protocol.TypeName{Namespace: "shop", Name: "log"}, ValueType: "shop/Line"},
			{Function: protocol.TypeName{Namespace: "shop", Name: "gone"}, ValueType: "shop/Line"},
		},
	}
}

// join adds a worker. The function answers each message with its value, unless the test gives another one.
func (a *application) join(name string, change func(*module.HTTPIngress)) *fake {
	a.t.Helper()
	in := ingress()
	if change != nil {
		change(&in)
	}
	w := &fake{name: name, app: a, posts: make(chan func(), 64), registry: prometheus.NewRegistry(), budget: reading.NewBudget(1 << 20), function: echo}
	w.readable = in.Functions[0].Read
	w.publish()
	var err error
	w.Service, err = New(Config{Ingresses: []module.HTTPIngress{in}, Worker: w, Loop: w, Registerer: w.registry, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		a.t.Fatal(err)
	}
	w.ForwardBy(hops{a})
	w.open()
	a.workers[name] = w
	go w.run()
	return w
}

// open ends the start of the worker. No endpoint serves shop/gone.
func (w *fake) open() {
	m := &module.Module{}
	for function := range w.servers[0].functions {
		if function.Name != "gone" {
			m.Endpoints = append(m.Endpoints, module.Endpoint{Functions: module.Pattern(function)})
		}
	}
	w.Open(Application{Worker: w.name, Partitions: 1, Router: router.New(m), Store: w, Sizes: recordsize.New(recordsize.Config{RecordBytes: 64 << 20}), Budget: w.budget})
}

func echo(w *fake, m message) {
	if m.caller != nil {
		w.send(*m.caller, "shop/Paid", m.value)
	}
}

// send delivers a message of the function.
func (w *fake) send(to protocol.Address, typename, value string) {
	w.task.Deliver(protocol.Envelope{Target: to, Invocation: protocol.AppendIngressInvocation(nil, typename, []byte(value))}, w.Now().UnixMilli())
}

// answerOpen answers the requests that are open on disk, as a function does whose message was restored, which the fake does not do.
func (w *fake) answerOpen(value string) {
	w.do(func() {
		const namespace = "s\x0d" + protocol.HTTPNamespace + "\x20"
		for key := range w.app.rows {
			if number, is := strings.CutPrefix(key, namespace); is {
				w.send(protocol.Address{Type: protocol.TypeName{Namespace: protocol.HTTPNamespace, Name: number[:2*numberBytes]}, ID: "c-7"}, "shop/Paid", value)
			}
		}
	})
	w.request("POST", "/shop/log/x", `1`).gets(204, "") // so that the answers are no longer in the memory of the last transaction
}

func (w *fake) run() {
	for {
		select {
		case f := <-w.posts:
			f()
			w.publish()
			w.step()
		case <-w.ended:
			return
		}
	}
}

func (w *fake) publish() {
	_, err := w.Task(0)
	w.unreadable.Store(&err)
}

func (w *fake) step() {
	w.Proceed()
	for w.task != nil && len(w.ready) > 0 && w.function != nil {
		q := w.ready[0]
		w.ready = w.ready[1:]
		c, err := w.task.Take(new(task.Call), q, 100, 1<<20, w.Now())
		if err != nil || c == nil {
			continue
		}
		for _, b := range slices.Clone(c.Invocations()) {
			caller, argument, _ := protocol.ParseInvocation(protocol.WithoutTrace(b))
			typename, _, value, _ := protocol.ParseTypedValue(argument)
			w.function(w, message{caller, typename, string(value)})
		}
		if c.Current() {
			_ = c.Apply(&task.Effects{}, w.Now())
		}
	}
	if !w.held {
		w.commit()
	}
}

// commit ends a transaction. Only the loop may call it.
func (w *fake) commit() {
	if w.task == nil || !w.task.Rows.Touched() {
		return
	}
	rows := w.task.Cut("tx", w.Now()).Rows
	w.app.mu.Lock()
	for _, r := range rows {
		if w.app.rows[string(r.Key)] = slices.Clone(r.Value); r.Value == nil {
			delete(w.app.rows, string(r.Key))
		}
	}
	w.app.mu.Unlock()
	changed := w.changed
	w.changed = nil
	w.task.Committed()
	w.Committed(changed)
}

// own gives the partition to a worker, or to nobody. What the last owner has not committed is lost.
func (a *application) own(w *fake) {
	if old := a.owner.Load(); old != nil {
		old.do(func() { old.task, old.changed, old.ready = nil, nil, nil; old.Moved() })
	}
	a.owner.Store(w)
	if w != nil {
		w.do(func() {
			w.changed, w.ready = nil, nil
			w.task = task.New(task.Config{
				Store: a, Registry: states.NewRegistry(), Held: func(int64) {}, Ready: func(q *task.Queue) { w.ready = append(w.ready, q) },
				WebChanged: func(r *web.Request, err error) {
					if err != nil {
						w.Fail(err)
						return
					}
					w.changed = append(w.changed, r)
				},
			})
			w.Moved()
		})
	}
}

// do lets the loop run f, and waits until nothing happens any more.
func (w *fake) do(f func()) {
	w.posts <- f
	synctest.Wait()
}

func (w *fake) Now() time.Time { return time.Now() }

func (w *fake) Task(int32) (*task.Task, error) {
	switch {
	case w.restoring:
		return nil, control.ErrRestoring
	case w.task == nil:
		return nil, control.ErrNotOwned
	}
	return w.task, nil
}

func (w *fake) Has(t *task.Task) bool                          { return w.task == t }
func (w *fake) Full() bool                                     { return w.full }
func (w *fake) Stopping() bool                                 { return w.stopping }
func (w *fake) IsFull(_ *task.Task, fn protocol.TypeName) bool { return fn == w.filled }

func (w *fake) Sent(protocol.TypeName) {}
func (w *fake) Fail(err error)         { w.failure = err }

func (w *fake) Wake() { w.posts <- func() {} }

func (w *fake) Ready() error { return w.failure }

func (w *fake) Owner(context.Context, protocol.Address) (control.Member, error) {
	owner := w.app.owner.Load()
	if owner == nil {
		return control.Member{}, control.ErrNotOwned
	}
	return control.Member{Name: owner.name, Admin: owner.name + ":9090", Self: owner == w}, nil
}

func (w *fake) Get(_ int32, key []byte) ([]byte, error) { return w.app.Get(key) }

func (w *fake) Readable(_ string, fn protocol.TypeName) []string {
	if fn != account {
		return nil
	}
	return w.readable
}

func (w *fake) States(_ context.Context, _ int32, a protocol.Address, names []string, visit func(string, state.Value) error) error {
	err := *w.unreadable.Load()
	for _, name := range names {
		if row, _ := w.app.Get(state.ValueKey(a, name)); row != nil && err == nil {
			v, _ := state.ParseValue(row)
			err = visit(name, v)
		}
	}
	return err
}

// hops bring requests to the admin addresses of workers.
type hops struct{ app *application }

func (h hops) RoundTrip(r *http.Request) (*http.Response, error) {
	w := h.app.workers[strings.TrimSuffix(r.URL.Host, ":9090")]
	r.RemoteAddr, r.Host = "127.0.0.1:1", "localhost"
	over := make(chan *http.Response, 1)
	go func() {
		answer := httptest.NewRecorder()
		w.Service.ServeHTTP(answer, r)
		over <- answer.Result()
	}()
	select {
	case answer := <-over:
		return answer, nil
	case <-w.ended:
		return nil, context.Canceled // as a connection that breaks
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
}

// client is a request under way.
type client struct {
	t      *testing.T
	cancel context.CancelFunc
	answer *httptest.ResponseRecorder
	over   atomic.Bool
}

// send begins a request and waits until nothing happens any more. Headers are pairs.
func (w *fake) request(method, path, body string, headers ...string) *client {
	w.app.t.Helper()
	ctx, cancel := context.WithCancel(w.app.t.Context())
	r := httptest.NewRequestWithContext(ctx, method, path, bytes.NewReader([]byte(body)))
	r.RemoteAddr, r.Host = "127.0.0.1:1", "localhost"
	if method != http.MethodGet {
		r.Header.Set("Content-Type", "application/json")
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	c := &client{t: w.app.t, cancel: cancel, answer: httptest.NewRecorder()}
	go func() {
		w.servers[0].ServeHTTP(c.answer, r)
		c.over.Store(true)
	}()
	synctest.Wait()
	return c
}

// gets checks the answer.
func (c *client) gets(status int, body string) {
	c.t.Helper()
	synctest.Wait()
	switch {
	case !c.over.Load():
		c.t.Fatalf("there is no answer, want status %d", status)
	case c.answer.Code != status || !strings.Contains(c.answer.Body.String(), body):
		c.t.Fatalf("got status %d, %q; want %d, %q", c.answer.Code, c.answer.Body, status, body)
	}
}

// waits checks that there is no answer yet.
func (c *client) waits() {
	c.t.Helper()
	synctest.Wait()
	if c.over.Load() {
		c.t.Fatalf("it was answered too early, with status %d, %q", c.answer.Code, c.answer.Body)
	}
}

// inBubble runs a test with a clock of its own, and with one worker that has the partition.
func inBubble(t *testing.T, test func(t *testing.T, a *application, w *fake)) {
	synctest.Test(t, func(t *testing.T) {
		a := newApplication(t)
		w := a.join("a", nil)
		a.own(w)
		defer func() {
			for _, one := range a.workers {
				one.End()
			}
		}()
		test(t, a, w)
	})
}
