package lab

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
	"github.com/statefun-kafka/statefun-kafka/internal/worker"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/router"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// World is a broker in memory with topics "in" and "out" and a module that routes one to test/f.
type World struct {
	T       *testing.T
	Brokers []string
	Module  *module.Module
	Client  *kgo.Client
	Logs    map[string]*topicLog
}

// ModuleText is the usual module: topic in goes to test/f, and the egress is test/out.
const ModuleText = `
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

// NewWorld starts a broker whose topics in and out have that many partitions.
func NewWorld(t *testing.T, partitions int32) *World {
	t.Helper()
	b, err := broker.Start(broker.Config{Listen: memnet.Listen, Topics: []broker.Topic{{Name: "in", Partitions: partitions}, {Name: "out", Partitions: partitions}}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.Close() })
	return NewWorldAt(t, ModuleText, b.Addr())
}

// NewWorldAt is a world on brokers that are there already.
func NewWorldAt(t *testing.T, module string, brokers ...string) *World {
	t.Helper()
	return &World{T: t, Brokers: brokers, Client: Connect(t, brokers), Module: LoadModule(t, module)}
}

// Connect gives a client until the test ends. A client that has not found a topic or its leader usually waits for 5 s before it
// asks again; this one does not.
func Connect(t *testing.T, brokers []string, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := virtual.NewClient(append([]kgo.Opt{kgo.SeedBrokers(brokers...), kgo.MetadataMinAge(20 * time.Millisecond)}, options...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// LoadModule loads a module from its text.
func LoadModule(t *testing.T, text string) *module.Module {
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

// Config returns the configuration of a worker whose state is in dir.
func (w *World) Config(dir string) worker.Config {
	level := slog.LevelWarn
	if os.Getenv("WORKER_TEST_LOG") != "" {
		level = slog.LevelDebug
	}
	return worker.Config{
		Module: w.Module, Brokers: w.Brokers, StateDir: dir, WorkerID: "w1",
		CannotKill: true, // Most tests count transactions or time calls, also after a kill.
		Dial:       memnet.Dial, Listen: memnet.Listen, ClientOptions: virtual.ClientOptions(),
		Logger: slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: level})),
	}
}

// InProcess is a configuration whose functions, if it has any, serve all endpoints of its module, unless that says itself
// which they serve. An address whose function fails is parked at once.
func InProcess(c worker.Config) worker.Config {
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

// Send writes a record to topic in, into the partition of its key.
func (w *World) Send(key, value string) {
	w.T.Helper()
	if err := w.Client.ProduceSync(context.Background(), &kgo.Record{Topic: "in", Key: []byte(key), Value: []byte(value)}).FirstErr(); err != nil {
		w.T.Fatal(err)
	}
}

// SendRounds writes a record for each of the keys k0, k1 and so on, as often as there are rounds.
func (w *World) SendRounds(keys, rounds int) {
	w.T.Helper()
	records := make([]*kgo.Record, 0, keys*rounds)
	for i := range keys * rounds {
		records = append(records, &kgo.Record{Topic: "in", Key: fmt.Append(nil, "k", i%keys), Value: []byte("x")})
	}
	if err := w.Client.ProduceSync(context.Background(), records...).FirstErr(); err != nil {
		w.T.Fatal(err)
	}
}

// Collect reads n committed records of the topic.
func (w *World) Collect(topic string, n int) (records []*kgo.Record) {
	w.T.Helper()
	client, err := virtual.NewClient(kgo.SeedBrokers(w.Brokers...), kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeStartOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		w.T.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	for len(records) < n {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			w.T.Fatalf("%d of %d records of %s came", len(records), n, topic)
		}
		records = append(records, fetches.Records()...)
	}
	return records
}

// Run runs a worker until the test ends or stop is called.
func (w *World) Run(c worker.Config) (subject *worker.Worker, stop func() error) {
	w.T.Helper()
	subject, err := worker.New(InProcess(c))
	if err != nil {
		w.T.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- subject.Run(ctx) }()
	stopped := false
	stop = func() error {
		if stopped {
			return nil
		}
		stopped = true
		cancel()
		return <-ended
	}
	w.T.Cleanup(func() { stop() })
	return subject, stop
}

// topicLog is what a test has read of a topic. It goes on where it stopped, so that a test may look often.
type topicLog struct {
	clients map[int32]*kgo.Client
	next    map[int32]int64
	records []*kgo.Record
}

// follow begins to read a topic, committed records only, from its first offset. Each partition has a client of its own: the first fetch
// of a shared one may name only an empty partition, and the test's clock would then move on by the five seconds that the fetch waits.
func (w *World) follow(topic string, partitions []int32) *topicLog {
	w.T.Helper()
	log := &topicLog{clients: map[int32]*kgo.Client{}, next: map[int32]int64{}}
	for _, p := range partitions {
		log.clients[p] = Connect(w.T, w.Brokers, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {p: kgo.NewOffset().At(0)}}),
			kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	}
	if w.Logs == nil {
		w.Logs = map[string]*topicLog{}
	}
	w.Logs[topic] = log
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

// IDIn gives the n-th id that lies in a partition.
func IDIn(partition, partitions int32, n int) string {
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

// ManualProducer returns a client that writes each record at once, to the partition that the record names.
func ManualProducer(t *testing.T, brokers []string, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	return Connect(t, brokers, append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))...)
}
