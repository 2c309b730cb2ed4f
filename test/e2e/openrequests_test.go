package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/apache/flink-statefun/statefun-sdk-go/v3/pkg/statefun"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/test/harness/reader"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// buyers is how many addresses each have an open request. The first has another one, for whose answer a web client waits.
const (
	buyers = 12
	unpaid = buyers + 1
)

// Requests that a service has not answered outlive a rescale and a restore: the service gets each
// under its first key again.
func TestOpenRequestsOutliveARescaleAndARestore(t *testing.T) {
	t.Parallel()
	s := newStall(t, needBroker(t, kafka44))
	s.start()
	answer := s.ask(`{"web":true}`, http.StatusOK)
	s.ask(`{"payment":"web"}`, http.StatusAccepted)
	wait.Until(t, "the payment of the web client to reach the service", func() bool { return len(s.till.seen()) == 1 })
	s.order()
	wait.Until(t, "each request to reach the service", func() bool { return len(s.till.seen()) == buyers }) // the first one pays one after the other
	keys := s.till.seen()
	for _, list := range []string{"addresses", "functions"} {
		if status, body := s.worker.ask(t, http.MethodGet, "/api/v1/"+list); status != http.StatusOK || strings.Contains(body, "statefun.http") {
			t.Errorf("the list of %s has requests: %d %s", list, status, body)
		}
	}
	s.app.run(0, "doctor")
	s.worker.stop()
	backup := filepath.Join(t.TempDir(), "open.backup.gz")
	s.app.run(0, "backup", backup)
	checkNoRequests(t, s.app)

	s.app.rescale(0, "--partitions", "6")

	s.copied(backup, keys)
	s.till.opens()
	s.start()
	s.awaitPayments()
	if again := s.ask(`{"web":true}`, http.StatusOK); again != answer {
		t.Errorf("a web client that repeats its key gets %q, and got %q before", again, answer)
	}
	if paid := s.ask(`{"payment":"web"}`, http.StatusOK); paid != "paid 201" {
		t.Errorf("the web client whose request was open all the time gets %q", paid)
	}
	got := s.till.seen()
	delete(got, "p-0") // it had to wait for the web client's
	if !maps.Equal(got, keys) {
		t.Errorf("the service got the payments under the keys\n%v\nwant\n%v", got, keys)
	}
	s.worker.stop()
}

// copied restores a backup beside the application. Nothing is paid until somebody ends the pause of the egress.
func (s *stall) copied(backup string, keys map[string]string) {
	s.t.Helper()
	original, worker := *s.app, s.worker
	defer func() { *s.app, s.worker = original, worker }()
	s.app.id, s.app.folder = original.id+"-copy", filepath.Join(s.t.TempDir(), "state")
	said := s.app.run(0, "restore", backup, "--partitions", "3")
	if want := fmt.Sprintf("that wait in the backup (%d)", unpaid); !strings.Contains(said, want) || !strings.Contains(said, "paused: true") {
		s.t.Errorf("the restore does not tell of requests %s and of the key paused:\n%s", want, said)
	}
	calls := s.till.calls()
	s.app.setModule(s.module + "  paused: true\n")
	s.worker = s.app.startReady()
	wait.Until(s.t, "the requests to wait", func() bool { return s.worker.metric("statefun_outbox_waiting_rows") == unpaid })
	if more := s.till.calls() - calls; more > 0 {
		s.t.Errorf("a paused egress has made %d requests", more)
	}
	unpaused := strings.NewReplacer("%[1]s", s.app.id, "%[2]s", s.app.cluster.addr()).Replace(s.module)
	if err := os.WriteFile(s.app.module, []byte(unpaused), 0o644); err != nil {
		s.t.Fatal(err)
	}
	if err := s.worker.Signal(syscall.SIGHUP); err != nil {
		s.t.Fatal(err)
	}
	wait.Until(s.t, "the requests after the pause", func() bool { return s.till.calls() >= calls+buyers })
	s.till.check(s.t, keys)
	s.worker.stop()
}

// checkNoRequests exports the states, among which are no requests.
func checkNoRequests(t *testing.T, a *app) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "states.jsonl")
	a.run(0, "state", "export", file)
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(text), "statefun.http") || !strings.Contains(string(text), "shop/buyer") {
		t.Errorf("the export has requests, or not the states:\n%s", text)
	}
}

// stall is an application whose buyers pay at a till.
type stall struct {
	t        *testing.T
	app      *app
	worker   *worker // that runs
	till     *till
	module   string // it ends within the spec of the HTTP egress, so that tests can add keys
	receipts *reader.Reader
}

func newStall(t *testing.T, c *cluster) *stall {
	t.Helper()
	s := &stall{t: t, app: newApp(t, c), till: &till{keys: map[string]map[string]bool{}, open: make(chan struct{})}}
	c.createTopic(t, s.app.topic("orders"), 4)
	c.createTopic(t, s.app.topic("receipts"), 2)
	s.receipts = c.read(t, s.app.topic("receipts"))
	s.module = strings.ReplaceAll(endpoint("shop/*", serve(t, buyer(t, s.app.topic("receipts"))).url())+
		ingress("shop/orders", ingressTopic{"orders", "shop/Order", []string{"shop/buyer"}})+egress("shop/receipts"), "%[1]s-", s.app.id+"-")
	s.module += "kind: statefun-kafka.v1/http-ingress\nspec:\n  listen: 127.0.0.1:0\n  functions: [{function: shop/buyer, valueType: shop/Order}]\n---\n" +
		fmt.Sprintf("kind: statefun-kafka.v1/http-egress\nspec:\n  id: shop/till\n  url: http://%s/\n", serve(t, s.till).addr)
	return s
}

func (s *stall) start() {
	s.t.Helper()
	s.app.setModule(s.module)
	s.worker = s.app.startReady()
}

// send gives each buyer an order.
func (s *stall) send(order func(buyer int) string) {
	s.t.Helper()
	records := make([]*kgo.Record, buyers)
	for i := range records {
		records[i] = &kgo.Record{Topic: s.app.topic("orders"), Key: fmt.Append(nil, "b-", i), Value: []byte(order(i))}
	}
	s.app.cluster.send(s.t, records...)
}

// order lets each buyer pay.
func (s *stall) order() {
	s.send(func(i int) string { return fmt.Sprintf(`{"payment":"p-%d"}`, i) })
}

// awaitPayments waits for a receipt of each buyer.
func (s *stall) awaitPayments() {
	s.t.Helper()
	s.receipts.Until(s.t, "a receipt of each buyer", func(records []*kgo.Record) bool {
		of := map[string]bool{}
		for _, r := range records {
			if string(r.Value) == "paid 201" {
				of[string(r.Key)] = true
			}
		}
		return len(of) == buyers
	})
}

// ask sends a request of a web client, whose key is its body. Who gets 202 does not wait.
func (s *stall) ask(body string, want int) (answer string) {
	s.t.Helper()
	r, err := http.NewRequestWithContext(wait.Context(s.t), http.MethodPost, "http://"+s.worker.address()+"/http/shop/buyer/b-0", strings.NewReader(body))
	if err != nil {
		s.t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Idempotency-Key", fmt.Sprintf("%x", body))
	if want == http.StatusAccepted {
		r.Header.Set("Prefer", "respond-async")
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		s.t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != want {
		s.t.Fatalf("a web client gets %d %s (%v), want %d", response.StatusCode, text, err, want)
	}
	return string(text)
}

// buyer pays at the till, and answers web clients with a count of their questions.
func buyer(t *testing.T, topic string) http.Handler {
	t.Helper()
	order := statefun.MakeJsonType(statefun.TypeNameFrom("shop/Order"))
	request := statefun.MakeJsonType(statefun.TypeNameFrom("statefun.http/Request"))
	answer := statefun.MakeJsonType(statefun.TypeNameFrom("statefun.http/Answer"))
	asked := statefun.ValueSpec{Name: "asked", ValueType: statefun.Int32Type}
	function := func(ctx statefun.Context, m statefun.Message) error {
		if m.Is(answer) {
			var a struct {
				Status int
				Error  string
				Tag    []string // the web client
			}
			err := m.As(answer, &a)
			if text := fmt.Sprint("paid ", a.Status, a.Error); len(a.Tag) < 2 {
				ctx.SendEgress(statefun.KafkaEgressBuilder{Target: statefun.TypeNameFrom("shop/receipts"), Topic: topic, Key: ctx.Self().Id, Value: text})
			} else {
				ctx.Send(statefun.MessageBuilder{Target: statefun.Address{FunctionType: statefun.TypeNameFrom(a.Tag[0]), Id: a.Tag[1]}, Value: text})
			}
			return err
		}
		var o struct {
			Payment string
			Web     bool
		}
		if err := m.As(order, &o); err != nil {
			return err
		}
		switch {
		case o.Web:
			var n int32
			ctx.Storage().Get(asked, &n)
			ctx.Storage().Set(asked, n+1)
			ctx.Send(statefun.MessageBuilder{Target: *ctx.Caller(), Value: fmt.Sprint("asked ", n+1)})
		case o.Payment != "":
			var tag []string
			if client := ctx.Caller(); client != nil {
				tag = []string{client.FunctionType.String(), client.Id}
			}
			ctx.SendEgress(statefun.KafkaEgressBuilder{Target: statefun.TypeNameFrom("shop/till"), Topic: "http", ValueType: request,
				Value: map[string]any{"path": "payments", "json": o, "tag": tag}})
		}
		return nil
	}
	builder := statefun.StatefulFunctionsBuilder()
	err := builder.WithSpec(statefun.StatefulFunctionSpec{
		FunctionType: statefun.TypeNameFrom("shop/buyer"), States: []statefun.ValueSpec{asked}, Function: statefun.StatefulFunctionPointer(function),
	})
	if err != nil {
		t.Fatal(err)
	}
	return builder.AsHandler()
}

// till is a service that answers nobody until it opens.
type till struct {
	mu    sync.Mutex
	keys  map[string]map[string]bool // by payment
	count int
	open  chan struct{}
}

// ServeHTTP notes the key of a payment at once.
func (l *till) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var o struct{ Payment string }
	if err := json.NewDecoder(r.Body).Decode(&o); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	l.mu.Lock()
	if l.keys[o.Payment] == nil {
		l.keys[o.Payment] = map[string]bool{}
	}
	l.keys[o.Payment][r.Header.Get("Idempotency-Key")] = true
	l.count++
	open := l.open
	l.mu.Unlock()
	select {
	case <-open:
		w.WriteHeader(http.StatusCreated)
	case <-r.Context().Done():
	}
}

func (l *till) opens() { close(l.open) }

// closes lets the requests that come from now on wait again.
func (l *till) closes() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open = make(chan struct{})
}

func (l *till) calls() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.count
}

// seen are the keys under which each payment has come.
func (l *till) seen() map[string]string {
	l.mu.Lock()
	defer l.mu.Unlock()
	seen := map[string]string{}
	for payment, keys := range l.keys {
		seen[payment] = strings.Join(slices.Sorted(maps.Keys(keys)), " ")
	}
	return seen
}

func (l *till) check(t *testing.T, want map[string]string) {
	t.Helper()
	if got := l.seen(); !maps.Equal(got, want) {
		t.Errorf("the service got the payments under the keys\n%v\nwant\n%v", got, want)
	}
}
