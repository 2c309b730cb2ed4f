package httpout

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/recordsize"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/outbox"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// loop does for a service what the worker does: it has the rows, takes results in, commits and aborts.
type loop struct {
	t       testing.TB
	service *Service
	workers atomic.Int32 // of the application
	log     *bytes.Buffer

	mu        sync.Mutex
	rows      map[string][]byte  // that are committed
	keys      map[int32][]string // of each partition, in their order, also those of removed rows
	numbers   uint64
	inherited map[int32]uint64
	feeds     map[int32]*runningFeed
	answers   []Answer // as they were committed
	who       []string // the address that got each of them
	refused   []string // reasons of dead letters
	payloads  []string // of these
	details   []string // likewise
	stuck     bool     // results wait, as if Kafka did not answer
	stalled   []func()
}

type runningFeed struct {
	outbox.Deliverer
	end  func()
	over chan struct{}
}

// egress is what the module says if it says nothing but a URL.
func egress(url string) module.HTTPEgress {
	return module.HTTPEgress{
		ID: protocol.TypeName{Namespace: "shop", Name: "bank"}, URL: url, KeyHeader: "Idempotency-Key", Concurrent: 32, PerAddress: 1,
		Timeout: 30 * time.Second, MaxAttempts: 10, GiveUpAfter: time.Hour, MaxAnswerBytes: 256 << 10, MaxWaiting: 100_000,
	}
}

// start runs a service with the rows of partition 0, until the test ends.
func start(t testing.TB, e module.HTTPEgress) *loop {
	t.Helper()
	l := prepare(t, e)
	l.open(0)
	return l
}

// prepare returns a loop that has no partition yet.
func prepare(t testing.TB, e module.HTTPEgress) *loop {
	t.Helper()
	l := &loop{t: t, log: &bytes.Buffer{}, rows: map[string][]byte{}, keys: map[int32][]string{}, feeds: map[int32]*runningFeed{}}
	l.inherited = map[int32]uint64{}
	l.workers.Store(1)
	s, err := New(Config{
		Egress: e, Fits: fits, Share: func() float64 { return 1 / float64(l.workers.Load()) }, Metrics: NewMetrics(prometheus.NewRegistry()),
		Logger: slog.New(slog.NewTextHandler(l.log, nil)), Dial: memnet.Dial,
	})
	if err != nil {
		t.Fatal(err)
	}
	l.service = s
	t.Cleanup(func() {
		for p := range l.feeds {
			l.close(p)
		}
		s.Close()
	})
	return l
}

// fits is as for topics that take 1 MiB.
func fits(_ context.Context, e *protocol.Envelope) error {
	if len(e.Invocation)+recordsize.EnvelopeOverhead(e.Target) > 1<<20 {
		return errors.New("it is too large")
	}
	return nil
}

// inMemory lets the service reach a handler without a network, so that a test may have its own time.
func (l *loop) inMemory(handler http.HandlerFunc) {
	connections := make(chan net.Conn)
	var calls sync.WaitGroup
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		calls.Add(1)
		defer calls.Done()
		handler(w, r)
	})}
	go server.Serve(listener{connections, l.t.Context()})
	l.service.client.transport.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
		ours, theirs := net.Pipe()
		select {
		case connections <- theirs:
			return ours, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	l.t.Cleanup(func() { server.Close(); calls.Wait() })
}

type listener struct {
	connections chan net.Conn
	ctx         context.Context
}

func (l listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.connections:
		return c, nil
	case <-l.ctx.Done():
		return nil, net.ErrClosed
	}
}
func (l listener) Close() error   { return nil }
func (l listener) Addr() net.Addr { return &net.TCPAddr{} }

// open carries the rows of a partition. It is also what follows an abort.
func (l *loop) open(partition int32) {
	l.mu.Lock()
	if l.feeds[partition] == nil {
		l.inherited[partition] = l.numbers + 1
	}
	l.mu.Unlock()
	l.close(partition)
	ctx, end := context.WithCancel(context.Background())
	var c *runningFeed
	c = &runningFeed{end: end, over: make(chan struct{}), Deliverer: l.service.NewDeliverer(outbox.Config{
		Partition: partition, Target: "shop/bank", Store: store{l, partition}, Inherited: l.inherited[partition],
		Metrics: outbox.NewMetrics(prometheus.NewRegistry()), Logger: l.service.Logger,
		Failed:  func(err error) { l.t.Error(err) },
		Settled: func(ctx context.Context, results []outbox.Result) { l.settled(ctx, c, partition, results) },
	})}
	l.mu.Lock()
	l.feeds[partition] = c
	l.mu.Unlock()
	go func() { c.Run(ctx); close(c.over) }()
}

// close gives a partition away.
func (l *loop) close(partition int32) {
	l.mu.Lock()
	c := l.feeds[partition]
	delete(l.feeds, partition)
	l.mu.Unlock()
	if c != nil {
		c.end()
		<-c.over
	}
}

// settled commits results at once, or when the loop is no longer stuck.
func (l *loop) settled(ctx context.Context, c *runningFeed, partition int32, results []outbox.Result) {
	taken := make(chan struct{})
	commit := func() {
		defer close(taken)
		if l.feeds[partition] != c {
			return
		}
		for _, r := range results {
			key := rowKey(partition, state.OutboxKey("shop/bank", r.Seq))
			if l.rows[key] == nil {
				l.t.Errorf("row %d is removed twice", r.Seq)
			}
			delete(l.rows, key)
			l.note(r)
			r.Removed()
		}
	}
	l.mu.Lock()
	if l.stuck {
		l.stalled = append(l.stalled, commit)
	} else {
		commit()
	}
	l.mu.Unlock()
	select {
	case <-taken:
	case <-ctx.Done():
	}
}

func (l *loop) note(r outbox.Result) {
	if r.Refusal != nil {
		l.refused = append(l.refused, r.Refusal.Reason)
		l.details = append(l.details, r.Refusal.Error())
		l.payloads = append(l.payloads, string(r.Payload))
	}
	if r.Reply == nil {
		return
	}
	caller, argument, err := protocol.ParseInvocation(protocol.WithoutTrace(r.Reply.Invocation))
	if err != nil || caller != nil {
		l.t.Errorf("the answer has the caller %v, error %v", caller, err)
	}
	name, _, value, err := protocol.ParseTypedValue(argument)
	if err != nil || name != AnswerType {
		l.t.Errorf("the answer is a %q, error %v", name, err)
	}
	var a Answer
	if err := json.Unmarshal(value, &a); err != nil {
		l.t.Error(err)
	}
	l.answers, l.who = append(l.answers, a), append(l.who, r.Reply.Target.String())
}

// stall lets results wait, or commits those that have waited.
func (l *loop) stall(on bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stuck = on
	if !on {
		for _, commit := range l.stalled {
			commit()
		}
		l.stalled = nil
	}
}

// send commits requests of shop/account/id in partition 0.
func (l *loop) send(id string, requests ...string) { l.sendAt(time.Now(), 0, id, requests...) }

func (l *loop) sendAt(at time.Time, partition int32, id string, requests ...string) {
	var payloads [][]byte
	for _, r := range requests {
		payloads = append(payloads, outbox.AppendRecord(nil, l.record(r)))
	}
	l.putRows(at, partition, id, payloads...)
}

func (l *loop) putRows(at time.Time, partition int32, id string, payloads ...[]byte) {
	l.mu.Lock()
	for _, payload := range payloads {
		l.numbers++
		row := state.Outbox{Since: at, ID: fmt.Sprint("app/x/", partition, "/", l.numbers), Sender: id, Payload: payload}
		key := rowKey(partition, state.OutboxKey("shop/bank", l.numbers))
		l.rows[key], l.keys[partition] = state.AppendOutbox(nil, row), append(l.keys[partition], key)
	}
	c := l.feeds[partition]
	l.mu.Unlock()
	if c != nil {
		c.Wake()
	}
}

// record makes the record of a request. A request without a share is not checked, so that tests can store invalid ones.
func (l *loop) record(request string) *kgo.Record {
	record := &kgo.Record{Value: []byte(request), Headers: []kgo.RecordHeader{{Key: HeaderFunction, Value: []byte("shop/account")}}}
	if !strings.Contains(request, `"share"`) {
		return record
	}
	r, err := AcceptRequest(record.Value, &l.service.Egress)
	if err != nil {
		l.t.Fatal(err)
	}
	record.Value, record.Headers = r.WithoutShare, append(record.Headers, kgo.RecordHeader{Key: HeaderShare, Value: []byte(r.Share)})
	return record
}

// await waits until so many requests have ended.
func (l *loop) await(n int) {
	l.t.Helper()
	wait.WithProgress(l.t, fmt.Sprint("the end of ", n, " requests"), func() (int, bool) {
		have := l.ended()
		return have, have >= n
	})
}

// ended is how many requests have an answer, or are dead letters.
func (l *loop) ended() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.answers) + len(l.refused)
}

// got lists the answers of an address, as tag=status or tag=error.
func (l *loop) got(id string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var all []string
	for i, a := range l.answers {
		if l.who[i] != "shop/account/"+id {
			continue
		}
		what := a.Error
		if what == "" {
			what = fmt.Sprint(a.Status)
		}
		all = append(all, string(a.Tag)+"="+what)
	}
	return strings.Join(all, " ")
}

func rowKey(partition int32, key []byte) string { return string(partition) + string(key) }

// store is the partition's part of the rows.
type store struct {
	*loop
	partition int32
}

// Scan is outbox.Store's.
func (s store) Scan(from, to []byte, limit int, visit func(key, value []byte) error) error {
	s.mu.Lock()
	var keys []string
	var values [][]byte
	all := s.keys[s.partition]
	at, _ := slices.BinarySearch(all, rowKey(s.partition, from))
	for ; at < len(all) && all[at] < rowKey(s.partition, to) && (limit == 0 || len(keys) < limit); at++ {
		if value := s.rows[all[at]]; value != nil {
			keys, values = append(keys, all[at]), append(values, bytes.Clone(value))
		}
	}
	s.mu.Unlock()
	for i, key := range keys {
		if err := visit([]byte(key)[len(rowKey(s.partition, nil)):], values[i]); err != nil {
			return err
		}
	}
	return nil
}
