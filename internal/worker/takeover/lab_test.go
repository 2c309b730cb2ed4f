package takeover

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/changelog"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/sources"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// lab is a cluster with an ingress topic "in".
type lab struct {
	*testing.T
	settings kafka.Settings
	client   *kgo.Client
	admin    *kadm.Client
	workers  int // that were started
}

func newLab(t *testing.T) *lab {
	t.Helper()
	b, err := broker.Start(broker.Config{Listen: memnet.Listen, Topics: []broker.Topic{{Name: "in", Partitions: 2}}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Close)
	return labAt(t, b.Addr())
}

func labAt(t *testing.T, brokers ...string) *lab {
	t.Helper()
	settings, err := kafka.NewSettings(brokers, nil)
	if err != nil {
		t.Fatal(err)
	}
	l := &lab{T: t, settings: settings.With(virtual.ClientOptions()...)}
	if l.client, err = l.settings.Open(kgo.RecordPartitioner(kgo.ManualPartitioner())); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.client.Close)
	l.admin = kadm.NewClient(l.client)
	return l
}

// put appends records to partition 0 of the ingress topic.
func (l *lab) put(n int) {
	l.Helper()
	for range n {
		if err := l.client.ProduceSync(l.Context(), &kgo.Record{Topic: "in", Value: []byte("v")}).FirstErr(); err != nil {
			l.Fatal(err)
		}
	}
}

func (l *lab) deleteBelow(topic string, offset int64) {
	l.Helper()
	offsets := kadm.Offsets{}
	offsets.AddOffset(topic, 0, offset, -1)
	if deleted, err := l.admin.DeleteRecords(l.Context(), offsets); err != nil || deleted.Error() != nil {
		l.Fatal(err, deleted.Error())
	}
}

// reader is an ingress that reads the topic and begins as given.
func reader(name string, startup module.StartupKind) module.Ingress {
	topic := module.DefaultIngressTopic()
	topic.Topic = "in"
	return module.Ingress{ID: protocol.TypeName{Namespace: "test", Name: name}, Routed: true, Topics: []module.IngressTopic{topic}, Startup: module.Startup{Kind: startup}}
}

// worker takes partitions over. In place of the loop, committing puts each barrier into a transaction of its own.
type worker struct {
	*lab
	env      *Env
	producer *transaction.Producer
	steps    []string // what the take-over has asked for
	crash    int      // the barrier, counted from 1, before which the worker dies; 0: none
	cancel   context.CancelFunc
	barriers int
}

// start is a worker with an empty state folder, whose module has the ingresses.
func (l *lab) start(ingresses ...module.Ingress) *worker {
	l.Helper()
	functions := module.DefaultEndpoint()
	functions.Functions, functions.URLPathTemplate = module.Pattern{Namespace: "test", Name: "*"}, "http://localhost:8000/"
	m, err := module.Assemble(nil, module.Parts{
		Application: &module.Application{ID: "app", Partitions: 2}, Ingresses: ingresses, Endpoints: []module.Endpoint{functions},
	}, module.Options{Brokers: l.settings.Brokers()})
	if err != nil {
		l.Fatal(err)
	}
	plan, err := topics.New(l.Context(), l.client, m, topics.Options{})
	if err != nil {
		l.Fatal(err)
	}
	if err := plan.Create(l.Context(), l.client); err != nil {
		l.Fatal(err)
	}
	group := kadm.Offsets{} // which its members make of a real application
	group.AddOffset(plan.DeadLetterName(), 0, 0, -1)
	if err := l.admin.CommitAllOffsets(l.Context(), "app", group); err != nil {
		l.Fatal(err)
	}
	store, err := state.Open(state.Options{Dir: "state", FS: vfs.NewMem(), ApplicationID: "app"})
	if err != nil {
		l.Fatal(err)
	}
	l.Cleanup(func() {
		if err := store.Close(); err != nil {
			l.Error(err)
		}
	})
	l.workers++
	separate, err := sources.Separates(m, l.settings)
	if err != nil {
		l.Fatal(err)
	}
	w := &worker{lab: l}
	asks := cluster.New(l.client)
	log := slog.New(slog.NewTextHandler(l.Output(), nil))
	w.env = &Env{
		Log: log, Module: m, Plan: plan, Store: store, Sources: sources.New(sources.Config{Module: m, Plan: plan, Log: log, Client: l.client, Separate: separate}),
		Cluster: asks, Group: &cluster.Group{Cluster: asks, Name: "app", Topic: plan.MailboxName(), TopicIDs: cluster.NewTopicIDs(plan.IDs())}, Settings: l.settings,
		ChangelogID: plan.IDs()[plan.ChangelogName()], StateFolder: "state", TransactionTimeout: 10 * time.Second,
		Finisher: transaction.NewFinisher(asks, l.settings, "app", log),
		Fence: func(context.Context, string, []int32) error {
			w.steps = append(w.steps, "fence")
			return nil
		},
		Unfinished:  func(context.Context) ([]cluster.Transaction, error) { return nil, cluster.ErrHidden },
		Commit:      func(b *Barrier) { go w.commit(b) },
		Spawn:       func(f func()) { go f() },
		Restored:    prometheus.NewCounter(prometheus.CounterOpts{}),
		Left:        prometheus.NewGaugeVec(prometheus.GaugeOpts{}, []string{"partition"}),
		Truncations: prometheus.NewCounterVec(prometheus.CounterOpts{}, []string{"topic"}),
	}
	w.producer, err = transaction.Open(l.Context(), transaction.Config{
		ID: fmt.Sprintf("app-w%d-0", l.workers), Group: "app", Version: plan.TransactionVersion, Timeout: 10 * time.Second, Kafka: l.settings, Finisher: w.env.Finisher,
	}, transaction.Scope{})
	if err != nil {
		l.Fatal(err)
	}
	l.Cleanup(w.producer.Close)
	return w
}

// commit is what the worker's loop does with a barrier.
func (w *worker) commit(b *Barrier) {
	w.barriers++
	w.steps = append(w.steps, "barrier")
	if w.barriers == w.crash {
		w.cancel()
		return
	}
	var records []*kgo.Record
	var offsets []transaction.Offset
	for _, id := range b.Partitions() {
		for _, row := range b.Rows(id, "w/1", "w", time.Now()) {
			records = append(records, changelog.Encode(w.env.changelog(), id, row))
		}
		for _, o := range b.Offsets(id) {
			offsets = append(offsets, transaction.Offset{Topic: o.Topic, TopicID: w.env.Plan.IDs()[o.Topic], Partition: o.Partition, Offset: o.At, Guess: true})
		}
	}
	w.transact(records, offsets)
	for _, r := range records {
		b.Acknowledged(r.Partition, r.Offset) // the last one of a partition counts
	}
	b.Committed()
}

// transact commits records and offsets of the group.
func (w *worker) transact(records []*kgo.Record, offsets []transaction.Offset) {
	w.open(records, offsets)
	if err := w.producer.End(w.Context()); err != nil {
		w.Error(err)
	}
}

// open is transact up to the end of the transaction.
func (w *worker) open(records []*kgo.Record, offsets []transaction.Offset) {
	if err := w.producer.Begin(); err != nil {
		w.Error(err)
	}
	for _, r := range records {
		w.producer.Produce(w.Context(), r, func(_ *kgo.Record, err error) {
			if err != nil {
				w.Error(err)
			}
		})
	}
	member := func() (transaction.Member, error) { return transaction.Member{Generation: -1}, nil }
	if err := errors.Join(w.producer.Flush(w.Context()), w.producer.CommitOffsets(w.Context(), member, "w/1", offsets)); err != nil {
		w.Error(err)
	}
}

// takeOver takes over partition 0.
func (w *worker) takeOver() error {
	w.Helper()
	ctx, cancel := context.WithTimeout(w.Context(), 30*time.Second)
	w.cancel = cancel
	defer cancel()
	return w.env.New(ctx, []int32{0}).Run()
}

func (w *worker) mustTakeOver() {
	w.Helper()
	if err := w.takeOver(); err != nil {
		w.Fatal(err)
	}
}

// position is where partition 0 reads the source on, -1 when it does not know.
func (w *worker) position(source string) int64 {
	w.Helper()
	p, known, err := task.Progress(w.env.Store.Partition(0), source, 0)
	if err != nil {
		w.Fatal(err)
	}
	if !known {
		return -1
	}
	return p.Position
}

// processed commits rows of partition 0, as the transaction of an ordinary worker does that has processed the topic up to an
// offset.
func (w *worker) processed(upTo int64, rows ...state.Row) {
	w.Helper()
	progress := state.Progress{TopicID: w.env.Plan.IDs()["in"], Position: upTo, Time: time.Now(), Transaction: "w/1"}
	rows = append(rows, state.Row{Key: state.ProgressKey("in", 0), Value: state.AppendProgress(nil, progress)})
	var records []*kgo.Record
	for _, row := range rows {
		records = append(records, changelog.Encode(w.env.changelog(), 0, row))
	}
	w.transact(records, []transaction.Offset{{Topic: "in", TopicID: progress.TopicID, Offset: upTo}})
}

// row is one of a function's state.
func row(id, value string) state.Row {
	for protocol.KeyHash(id)%2 != 0 { // it is to lie in the first of two partitions
		id += "'"
	}
	return state.Row{Key: state.ValueKey(protocol.Address{Type: protocol.TypeName{Namespace: "test", Name: "f"}, ID: id}, "s"), Value: []byte("\x01" + value)}
}

// has reports whether the store has a row.
func (w *worker) has(r state.Row) bool {
	w.Helper()
	value, err := w.env.Store.Get(0, r.Key)
	if err != nil {
		w.Fatal(err)
	}
	return slices.Equal(value, r.Value)
}

// ahead gives the store a row that the changelog does not have, as when Kafka has lost it, and returns it.
func (w *worker) ahead() state.Row {
	w.Helper()
	at, _, err := w.env.Store.Position(0)
	if err != nil {
		w.Fatal(err)
	}
	at.Offset += 100
	last := row("last", "1")
	if err := w.env.Store.Apply([]state.Change{{Partition: 0, Rows: []state.Row{last}, Position: at}}); err != nil {
		w.Fatal(err)
	}
	return last
}
