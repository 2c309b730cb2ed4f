package binary

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/test/harness/debian"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/reader"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// The id of an order of testdata/store is its kind and its price, as in paid-7. The kind alone decides
// how the order ends, so no kill and no deployment may change that.
var endOfKind = map[string]string{
	"paid":      "paid",
	"declined":  "declined",
	"expired":   "expired",
	"slow":      "paid",      // The bank holds its charge while a process is replaced.
	"shipped":   "paid",      // It waits for its parcel until all is replaced.
	"cancelled": "cancelled", // The same, but it gets a Cancel.
}

func kindOf(order string) string {
	kind, _, _ := strings.Cut(order, "-")
	return kind
}

// A ledger is a bank that books each idempotency key once, and loses some of its answers.
type ledger struct {
	t *testing.T

	mu       sync.Mutex
	requests map[string]string   // by key
	booked   map[string][]string // by order, such as "/charge 7"
	balance  int
	answers  int
	slowEnd  chan struct{} // is closed when the slow charges may end
}

func (l *ledger) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var p struct {
		Order      string
		Cents, Fee int
	}
	body, _ := io.ReadAll(r.Body)
	if json.Unmarshal(body, &p) != nil { // Its sender was killed.
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	key, request, amount := r.Header.Get("Idempotency-Key"), r.URL.Path+" "+string(body), p.Cents+p.Fee
	kind, isCharge := kindOf(p.Order), r.URL.Path == "/charge"
	l.mu.Lock()
	switch first, isKnown := l.requests[key]; {
	case !isKnown:
		l.requests[key], l.booked[p.Order] = request, append(l.booked[p.Order], fmt.Sprint(r.URL.Path, " ", amount))
		if kind != "declined" {
			l.balance += map[string]int{"/charge": amount, "/refund": -amount}[r.URL.Path]
		}
	case first != request:
		l.t.Errorf("the key %q names two requests: %s and %s", key, first, request)
	}
	l.answers++
	isLost, held := l.answers%7 == 0, l.slowEnd
	l.mu.Unlock()
	switch {
	case isCharge && kind == "slow":
		select {
		case <-held:
		case <-r.Context().Done():
		}
		w.WriteHeader(http.StatusCreated)
	case isLost:
		w.WriteHeader(http.StatusBadGateway)
	case isCharge && kind == "declined":
		w.WriteHeader(http.StatusPaymentRequired)
	default:
		w.WriteHeader(http.StatusCreated)
	}
}

// hold keeps the slow charges open until release is called.
func (l *ledger) hold() (release func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	held := make(chan struct{})
	l.slowEnd = held
	return func() { close(held) }
}

func (l *ledger) wasAsked(order string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.booked[order]) > 0
}

// A store runs testdata/store in one form: with serve behind nginx, or with run.
type store struct {
	form          string
	own, separate program
	client        *kgo.Client
	bank          *ledger
	log           *reader.Reader
	orders        []string
	// earlyOrders is how many orders were placed while a process of the first version ran.
	earlyOrders int

	workers, servers           [2]*process.Process
	stateDirs, admins, listens [2]string
	proxy                      string
}

func openStore(t *testing.T, form, brokers string, own, separate program) *store {
	s := &store{form: form}
	var err error
	s.client, err = kgo.NewClient(kgo.SeedBrokers(brokers), kgo.ProducerLinger(0))
	must(t, err)
	t.Cleanup(s.client.Close)
	must(t, realkafka.CreateTopics(t.Context(), s.client, 4, nil, form+"-orders", form+"-parcels", form+"-cancels", form+"-log"))
	s.log = reader.Start(t, reader.Options{Brokers: brokers, Topics: []string{form + "-log"}})
	s.bank = &ledger{t: t, requests: map[string]string{}, booked: map[string][]string{}}
	bank := httptest.NewServer(s.bank)
	t.Cleanup(bank.Close)
	variables := []string{"FORM=" + form, "BANK_URL=" + bank.URL, "STATEFUN_BROKERS=" + brokers, "STATEFUN_APPLICATION_ID=shop-" + form}
	s.own, s.separate = own.with(variables...), separate.with(variables...)
	for i := range s.workers {
		s.stateDirs[i], s.admins[i], s.listens[i] = t.TempDir(), realkafka.FreeAddress(t), realkafka.FreeAddress(t)
	}
	if form == "serve" {
		s.startServer(t, 0, 1)
		s.startServer(t, 1, 1)
		s.proxy = debian.RunProxy(t, debian.Nginx{Servers: s.listens[:]}).URL
	}
	s.startWorker(t, 0, 1)
	s.startWorker(t, 1, 1)
	return s
}

func (s *store) startServer(t *testing.T, i, version int) {
	_, port, _ := strings.Cut(s.listens[i], ":")
	s.servers[i] = s.own.with(fmt.Sprint("VERSION=", version)).start(t, "serve", "--port", port)
	urlOf(t, s.servers[i])
}

// startWorker gives a separate worker the module of the version.
func (s *store) startWorker(t *testing.T, i, version int) {
	p := s.own.with(fmt.Sprint("VERSION=", version))
	args := []string{"run", "--worker-id", fmt.Sprint("w", i), "--state-dir", s.stateDirs[i], "--admin-addr", s.admins[i]}
	if s.form == "serve" {
		module, err := p.command(t.Context(), "module", "--url", s.proxy+"/").Output()
		must(t, err)
		p, args = s.separate, append(args, "--module", write(t, filepath.Join(t.TempDir(), "module.yaml"), string(module)))
	}
	s.workers[i] = p.start(t, args...)
	await(t, s.workers[i], "partitions run")
}

func (s *store) produce(t *testing.T, topic, key, value string) {
	must(t, s.client.ProduceSync(wait.Context(t), &kgo.Record{Topic: s.form + "-" + topic, Key: []byte(key), Value: []byte(value)}).FirstErr())
}

func (s *store) order(t *testing.T, kinds ...string) (orders []string) {
	for _, kind := range kinds {
		cents := len(s.orders) + 1
		id, waits := fmt.Sprint(kind, "-", cents), kind == "expired" || kind == "shipped" || kind == "cancelled"
		s.orders, orders = append(s.orders, id), append(orders, id)
		for range 1 + cents%5/4 { // Some customers click twice.
			s.produce(t, "orders", id, fmt.Sprintf(`{"cents":%d,"waits":%t,"expires":%t}`, cents, waits, kind == "expired"))
		}
	}
	return orders
}

func (s *store) linesOf(key string) (lines []string) {
	for _, r := range s.log.Of(s.form+"-log", key) {
		lines = append(lines, string(r.Value))
	}
	return lines
}

// trade places orders of all kinds, and returns while some are under way. It does not wait for
// particular ones, because during a deployment an order may have to wait for the new code.
func (s *store) trade(t *testing.T) {
	orders := s.order(t, "shipped", "cancelled")
	wait.WithProgress(t, "orders that end", func() (ended int, done bool) {
		if len(orders) < 40 {
			orders = append(orders, s.order(t, "paid", "declined", "paid", "expired")...)
		}
		for _, id := range orders {
			ended += len(s.linesOf(id)) / 2
		}
		return ended, ended >= 5
	})
}

// holdCharges returns when the bank holds charges, most likely of each worker and each server. It does
// not insist on all of them, because a partition that moves waits for its attempts.
func (s *store) holdCharges(t *testing.T) (release func()) {
	release = s.bank.hold()
	slow := s.order(t, slices.Repeat([]string{"slow"}, 8)...)
	wait.Until(t, "a charge that the bank holds", func() bool { return slices.ContainsFunc(slow, s.bank.wasAsked) })
	wait.Every(20*time.Millisecond, time.Second, func() bool {
		return !slices.ContainsFunc(slow, func(id string) bool { return !s.bank.wasAsked(id) })
	})
	s.order(t, "paid", "declined", "paid", "expired")
	return release
}

// kill kills a process with attempts under way, and has start replace it.
func (s *store) kill(t *testing.T, p *process.Process, start func()) {
	release := s.holdCharges(t)
	p.Kill()
	release()
	start()
	s.trade(t)
}

// deploy is kill with SIGTERM, and for a process of the second version.
func (s *store) deploy(t *testing.T, p *process.Process, start func()) {
	release := s.holdCharges(t)
	must(t, p.Signal(syscall.SIGTERM))
	p.EndsWithin(300 * time.Millisecond)
	release()
	awaitCleanEnd(t, p)
	start()
	s.trade(t)
}

// tradeOnBoth trades once orders begin on both versions. nginx leaves out a server for ten seconds after
// a failure, and a new worker gets its partitions only when it has their states.
func (s *store) tradeOnBoth(t *testing.T) {
	var orders []string
	wait.Until(t, "an order that begins on version 2", func() bool {
		orders = append(orders, s.order(t, "paid")...)
		return slices.ContainsFunc(orders, func(id string) bool { return slices.Contains(s.linesOf(id), "begun on version 2") })
	})
	s.trade(t)
}

func TestOnKafkaEachRunEndsOnceOnItsVersionThroughKillsAndADeployment(t *testing.T) {
	t.Parallel()
	own := build(t, read(t, "testdata/store/main.go"))
	separate := program{path: filepath.Join(t.TempDir(), "statefun-kafka"), folder: own.folder, env: own.env}
	must(t, process.Build(t.Context(), separate.path))
	broker, err := realkafka.Start(t.Context(), realkafka.Options{Warm: true})
	must(t, err)
	t.Cleanup(func() { broker.Stop() })

	t.Run("behind nginx", func(t *testing.T) {
		t.Parallel()
		s := openStore(t, "serve", broker.Addr(), own, separate)
		s.trade(t)
		s.kill(t, s.servers[0], func() { s.startServer(t, 0, 1) })
		s.kill(t, s.workers[0], func() { s.startWorker(t, 0, 1) })
		s.deploy(t, s.workers[0], func() { s.startWorker(t, 0, 2) })
		s.deploy(t, s.servers[0], func() { s.startServer(t, 0, 2) })
		s.tradeOnBoth(t)
		s.kill(t, s.workers[1], func() { s.stateDirs[1] = t.TempDir(); s.startWorker(t, 1, 2) })
		s.deploy(t, s.servers[1], func() { s.startServer(t, 1, 2) })
		s.earlyOrders = len(s.orders)
		s.kill(t, s.servers[0], func() { s.startServer(t, 0, 2) })
		s.close(t)
	})
	t.Run("in process", func(t *testing.T) {
		t.Parallel()
		s := openStore(t, "run", broker.Addr(), own, separate)
		s.trade(t)
		s.kill(t, s.workers[0], func() { s.startWorker(t, 0, 1) })
		s.deploy(t, s.workers[0], func() { s.startWorker(t, 0, 2) })
		s.tradeOnBoth(t)
		s.kill(t, s.workers[1], func() { s.stateDirs[1] = t.TempDir(); s.startWorker(t, 1, 1) })
		s.deploy(t, s.workers[1], func() { s.startWorker(t, 1, 2) })
		s.earlyOrders = len(s.orders)
		s.kill(t, s.workers[0], func() { s.startWorker(t, 0, 2) })
		s.close(t)
	})
}

// close ends the orders that wait, and then checks all of them.
func (s *store) close(t *testing.T) {
	for _, id := range s.orders {
		switch kindOf(id) {
		case "shipped":
			s.produce(t, "parcels", id, "{}")
		case "cancelled":
			wait.Until(t, "the charge of "+id, func() bool { return s.bank.wasAsked(id) })
			s.produce(t, "cancels", id, "{}")
		}
	}
	var ends map[string]int
	fault, isExact := wait.Poll(t.Context(), func() (fault string, isExact bool) {
		ends, fault = s.audit()
		return fault, fault == ""
	})
	if !isExact || len(ends) != 8 {
		status, _ := s.own.command(t.Context(), "status", "--admin", s.admins[0]).CombinedOutput()
		t.Fatalf("%s; the ends are %v\n%s", fault, ends, status)
	}
	s.bank.mu.Lock()
	defer s.bank.mu.Unlock()
	t.Logf("%d orders with %d keys in %d requests: %v", len(s.orders), len(s.bank.requests), s.bank.answers, ends)
}

// audit counts the orders by their ends, and returns the first thing that is not exact, or not yet.
func (s *store) audit() (ends map[string]int, fault string) {
	s.bank.mu.Lock()
	booked, balance := maps.Clone(s.bank.booked), s.bank.balance
	s.bank.mu.Unlock()
	ends, paid, revenue := map[string]int{}, 0, 0
	for i, id := range s.orders {
		lines, end, version := s.linesOf(id), endOfKind[kindOf(id)], 2
		if len(lines) > 0 && i < s.earlyOrders { // An order that was placed before the deployment may begin after it.
			_, _ = fmt.Sscanf(lines[0], "begun on version %d", &version)
		}
		on := fmt.Sprint(" on version ", version)
		if !slices.Equal(lines, []string{"begun" + on, end + on}) {
			return ends, fmt.Sprintf("%s has written %q", id, lines)
		}
		ends[end+on]++
		amount := i + version // The price, and in version 2 a fee of 1.
		got, want := booked[id], []string{fmt.Sprint("/charge ", amount), "/confirm 0"}
		switch {
		case end == "paid":
			paid, revenue, want = paid+1, revenue+amount, append(want, slices.Repeat([]string{"/thank 0"}, version-1)...)
		case end == "declined", end == "cancelled" && len(got) < 3: // A Cancel can come before the confirmation.
			want[1] = fmt.Sprint("/refund ", amount)
		default:
			want = append(want, fmt.Sprint("/refund ", amount))
		}
		if !slices.Equal(got, want) {
			return ends, fmt.Sprintf("%s is %s%s, and the bank has booked %q", id, end, on, got)
		}
	}
	if stock := s.linesOf("stock"); balance != revenue || len(stock) != 2*len(s.orders)-paid || stock[len(stock)-1] != fmt.Sprint(paid) {
		return ends, fmt.Sprintf("%d of %d orders have paid %d, but the bank has %d, and the stock has %d changes", paid, len(s.orders), revenue, balance, len(stock))
	}
	return ends, ""
}
