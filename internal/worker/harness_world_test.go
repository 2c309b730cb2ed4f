package worker

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/router"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// world is a broker in memory with topics "in" and "out" and a module that routes one to test/f.
type world struct {
	t       *testing.T
	brokers []string
	module  *module.Module
	client  *kgo.Client
	logs    map[string]*topicLog
}

const moduleText = `
kind: statefun-kafka.v1/application
spec:
  id: app
---
kind: io.statefun.endpoints.v2/http
spec:
  functions: test/*
  urlPathTemplate: http://localhost:1/
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: test/in
  address: localhost:1
  consumerGroupId: app
  startupPosition: {type: earliest}
  topics:
    - topic: in
      valueType: test/command
      targets: [test/f]
---
kind: io.statefun.kafka.v1/egress
spec:
  id: test/out
  address: localhost:1
`

func newWorld(t *testing.T, partitions int32) *world {
	t.Helper()
	b, err := broker.Start(broker.Config{Listen: memnet.Listen, Topics: []broker.Topic{{Name: "in", Partitions: partitions}, {Name: "out", Partitions: partitions}}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.Close() })
	return newWorldAt(t, moduleText, b.Addr())
}

// newWorldAt is a world on brokers that are there already.
func newWorldAt(t *testing.T, module string, brokers ...string) *world {
	t.Helper()
	return &world{t: t, brokers: brokers, client: connect(t, brokers), module: loadModule(t, module)}
}

// connect gives a client until the test ends. A client that has not found a topic or its leader usually waits for 5 s before it
// asks again; this one does not.
func connect(t *testing.T, brokers []string, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := virtual.NewClient(append([]kgo.Opt{kgo.SeedBrokers(brokers...), kgo.MetadataMinAge(20 * time.Millisecond)}, options...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

func loadModule(t *testing.T, text string) *module.Module {
	t.Helper()
	file := t.TempDir() + "/module.yaml"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	m, err := module.Load([]string{file}, module.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func (w *world) config(dir string) Config {
	level := slog.LevelWarn
	if os.Getenv("WORKER_TEST_LOG") != "" {
		level = slog.LevelDebug
	}
	return Config{
		Module: w.module, Brokers: w.brokers, StateDir: dir, WorkerID: "w1",
		Dial: memnet.Dial, Listen: memnet.Listen, ClientOptions: virtual.ClientOptions(),
		Logger: slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: level})),
	}
}

// inProcess is a configuration whose functions, if it has any, serve all endpoints of its module, unless that says itself
// which they serve. An address whose function fails is parked at once.
func inProcess(c Config) Config {
	is := func(e module.Endpoint) bool { return e.Transport.Kind == module.TransportInProcess }
	if c.Functions == nil || slices.ContainsFunc(c.Module.Endpoints, is) {
		return c
	}
	m := *c.Module
	m.Endpoints = slices.Clone(m.Endpoints)
	for i := range m.Endpoints {
		e := &m.Endpoints[i]
		e.Transport = module.Transport{Kind: module.TransportInProcess}
		e.URLPathTemplate, e.MaxAttempts = "", max(e.MaxAttempts, 1)
	}
	c.Module = &m
	return c
}

func (w *world) send(key, value string) {
	w.t.Helper()
	if err := w.client.ProduceSync(context.Background(), &kgo.Record{Topic: "in", Key: []byte(key), Value: []byte(value)}).FirstErr(); err != nil {
		w.t.Fatal(err)
	}
}

// sendRounds writes a record for each of the keys k0, k1 and so on, as often as there are rounds.
func (w *world) sendRounds(keys, rounds int) {
	w.t.Helper()
	records := make([]*kgo.Record, 0, keys*rounds)
	for i := range keys * rounds {
		records = append(records, &kgo.Record{Topic: "in", Key: fmt.Append(nil, "k", i%keys), Value: []byte("x")})
	}
	if err := w.client.ProduceSync(context.Background(), records...).FirstErr(); err != nil {
		w.t.Fatal(err)
	}
}

// collect reads n committed records of the topic.
func (w *world) collect(topic string, n int) (records []*kgo.Record) {
	w.t.Helper()
	client, err := virtual.NewClient(kgo.SeedBrokers(w.brokers...), kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeStartOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		w.t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	for len(records) < n {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			w.t.Fatalf("%d of %d records of %s came", len(records), n, topic)
		}
		records = append(records, fetches.Records()...)
	}
	return records
}

// run runs a worker until the test ends or stop is called.
func (w *world) run(c Config) (worker *Worker, stop func() error) {
	w.t.Helper()
	worker, err := New(inProcess(c))
	if err != nil {
		w.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- worker.Run(ctx) }()
	stopped := false
	stop = func() error {
		if stopped {
			return nil
		}
		stopped = true
		cancel()
		return <-ended
	}
	w.t.Cleanup(func() { stop() })
	return worker, stop
}

// topicLog is what a test has read of a topic. It goes on where it stopped, so that a test may look often.
type topicLog struct {
	clients map[int32]*kgo.Client
	next    map[int32]int64
	records []*kgo.Record
}

// follow begins to read a topic, committed records only, from its first offset. Each partition has a client of its own: the first fetch
// of a shared one may name only an empty partition, and the test's clock would then move on by the five seconds that the fetch waits.
func (w *world) follow(topic string, partitions []int32) *topicLog {
	w.t.Helper()
	log := &topicLog{clients: map[int32]*kgo.Client{}, next: map[int32]int64{}}
	for _, p := range partitions {
		log.clients[p] = connect(w.t, w.brokers, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {p: kgo.NewOffset().At(0)}}),
			kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	}
	if w.logs == nil {
		w.logs = map[string]*topicLog{}
	}
	w.logs[topic] = log
	return log
}

// readTo reads until the ends.
func (l *topicLog) readTo(ctx context.Context, ends map[int32]kadm.ListedOffset) error {
	for _, p := range slices.Sorted(maps.Keys(ends)) {
		for l.next[p] < ends[p].Offset {
			fetches := l.clients[p].PollFetches(ctx)
			if ctx.Err() != nil {
				return ctx.Err()
			}
			fetches.EachRecord(l.add)
		}
	}
	return nil
}

func (l *topicLog) add(r *kgo.Record) {
	l.next[r.Partition] = r.Offset + 1
	if !r.Attrs.IsControl() {
		l.records = append(l.records, r)
	}
}

// idIn gives the n-th id that lies in a partition.
func idIn(partition, partitions int32, n int) string {
	for i := 0; ; i++ {
		id := fmt.Sprint("id", i)
		if router.Partition(id, partitions) == partition {
			if n == 0 {
				return id
			}
			n--
		}
	}
}

func manualProducer(t *testing.T, brokers []string, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	return connect(t, brokers, append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))...)
}
