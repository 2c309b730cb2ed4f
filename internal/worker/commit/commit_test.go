package commit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/recordsize"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/heldback"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/recorder"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// lab is a Committer with its store, and a broker that has the topics "in" and "out".
type lab struct {
	*Committer
	t        *testing.T
	brokers  *kfake.Cluster
	settings kafka.Settings
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newLab(t *testing.T) *lab {
	brokers, err := virtual.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "in", "out"))
	must(t, err)
	t.Cleanup(brokers.Close)
	broker.WantNoMetrics(brokers)
	settings, err := kafka.NewSettings(brokers.ListenAddrs(), nil)
	must(t, err)
	settings = settings.With(virtual.ClientOptions()...)
	client, err := settings.Open()
	must(t, err)
	t.Cleanup(client.Close)
	in, functions := module.DefaultIngressTopic(), module.DefaultEndpoint()
	in.Topic, functions.Functions, functions.URLPathTemplate = "in", module.Pattern{Namespace: "test", Name: "*"}, "http://localhost:1/"
	m, err := module.Assemble(nil, module.Parts{
		Application: &module.Application{ID: "app", Partitions: 2}, Endpoints: []module.Endpoint{functions},
		Ingresses: []module.Ingress{{
			ID: protocol.TypeName{Namespace: "test", Name: "in"}, Routed: true, Topics: []module.IngressTopic{in}, Startup: module.Startup{Kind: module.StartEarliest},
		}},
	}, module.Options{Brokers: settings.Brokers()})
	must(t, err)
	plan, err := topics.New(t.Context(), client, m, topics.Options{})
	must(t, err)
	must(t, plan.Create(t.Context(), client))
	log, asks, own := slog.New(slog.DiscardHandler), cluster.New(client), TopicsOf(plan)
	first := kadm.Offsets{} // creates the group, which has no members here
	first.AddOffset("in", 0, 0, -1)
	must(t, kadm.NewClient(client).CommitAllOffsets(t.Context(), "app", first))
	store, err := state.Open(state.Options{Dir: "state", FS: vfs.NewMem(), ApplicationID: "app", Logger: log})
	must(t, err)
	t.Cleanup(func() { store.Close() })
	senders := NewSenders("kafka", own, recordsize.New(recordsize.Config{RecordBytes: 1 << 20, DeadLetterBytes: 1 << 20, Log: log}), nil)
	t.Cleanup(senders.Close)
	must(t, senders.Open(t.Context(), func(slot int) string { return fmt.Sprint("app-w-", slot) }, transaction.Config{
		Group: "app", Version: plan.TransactionVersion, Timeout: 10 * time.Second, Kafka: settings, Finisher: transaction.NewFinisher(asks, settings, "app", log),
	}))
	return &lab{t: t, brokers: brokers, settings: settings, Committer: New(senders, Config{
		Store: store, Group: &cluster.Group{Cluster: asks, Name: "app", Topic: own.Mailbox, TopicIDs: own.IDs}, Timeout: 10 * time.Second, Log: log,
		HeldBack: heldback.New("app", plan, client, asks, log), Fit: func(*kgo.Record) {},
		Phases: prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "phases"}, []string{"phase"}), UnknownOutcomes: prometheus.NewCounter(prometheus.CounterOpts{}),
		Member: func(token string) (transaction.Member, error) {
			if token != "owner" {
				return transaction.Member{}, transaction.ErrOwnership
			}
			return transaction.Member{Generation: -1}, nil
		},
	})}
}

var key = state.ValueKey(protocol.Address{Type: protocol.TypeName{Namespace: "test", Name: "f"}, ID: "a"}, "count")

// numbered returns a transaction that writes n to a row, to the topic "out", and to the group's offset of the topic "in".
func numbered(n byte) *Transaction {
	return &Transaction{
		ID: fmt.Sprint("w/p/", n), CutAt: time.Now(), Token: "owner", Recorded: &recorder.Pages{}, Records: []*kgo.Record{{Topic: "out", Value: []byte{n}}},
		Parts: []Part{{Rows: []state.Row{{Key: key, Value: []byte{n}}}, Offsets: []transaction.Offset{{Topic: "in", Offset: int64(n)}}}},
	}
}

// commit checks why a transaction is aborted, or that it is committed if want is nil.
func (l *lab) commit(tx *Transaction, want error) {
	l.t.Helper()
	if aborted, err := l.Commit(l.t.Context(), tx); err != nil || !errors.Is(aborted, want) {
		l.t.Fatalf("transaction %s is aborted by %v, want %v; the fatal error is %v", tx.ID, aborted, want, err)
	}
}

// has checks which transactions the store and the group have seen last.
func (l *lab) has(stored, offset byte) {
	l.t.Helper()
	row, err := l.Store.(*state.Store).Get(0, key)
	must(l.t, err)
	in := module.TopicPartition{Topic: "in"}
	offsets, err := l.Group.Offsets(l.t.Context(), []module.TopicPartition{in})
	must(l.t, err)
	if !bytes.Equal(row, []byte{stored}) || offsets[in].At != int64(offset) {
		l.t.Errorf("the store has %v and the group %d, want %d and %d", row, offsets[in].At, stored, offset)
	}
}

// reads checks the committed records of a topic, and returns the offset after the last one.
func (l *lab) reads(topic string, want ...byte) (next int64) {
	l.t.Helper()
	client, err := l.settings.Open(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	must(l.t, err)
	defer client.Close()
	ctx, cancel := context.WithTimeout(l.t.Context(), wait.Patience)
	defer cancel()
	var got []byte
	for len(got) < len(want) && ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got, next = append(got, r.Value...), r.Offset+1 })
	}
	if !bytes.Equal(got, want) {
		l.t.Errorf("topic %s has %v, want %v", topic, got, want)
	}
	return next
}

func (l *lab) failOnce(request kmsg.Key, topic string, err *kerr.Error) {
	l.brokers.Fault(kfake.Fault{Keys: []kmsg.Key{request}, Topic: topic, Err: err, Count: 1})
}

func TestACommitReachesTheTopicsTheGroupAndTheStore(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newLab(t)
		for n := byte(1); n <= 3; n++ { // the third has the producer of the first
			l.commit(numbered(n), nil)
			l.has(n, n)
		}
		l.reads("out", 1, 2, 3)
		next := l.reads(l.topics.Changelog, 1, 2, 3)
		if at, _, err := l.Store.Position(0); err != nil || at.Offset != next || at.TopicID != l.topics.ChangelogID() {
			t.Errorf("the store is at %+v, want offset %d: %v", at, next, err)
		}
	})
}

func TestAnAbortedTransactionLeavesNothingAndTheNextOnesCommit(t *testing.T) {
	for name, test := range map[string]struct {
		fault func(*lab, *Transaction)
		want  error
	}{
		"an egress record is refused":            {func(l *lab, _ *Transaction) { l.failOnce(kmsg.Produce, "out", kerr.InvalidRecord) }, ErrRecordRefused},
		"a row is refused":                       {func(l *lab, _ *Transaction) { l.failOnce(kmsg.Produce, l.topics.Changelog, kerr.InvalidRecord) }, kerr.InvalidRecord},
		"the partitions were lost since the cut": {func(_ *lab, tx *Transaction) { tx.Token = "former owner" }, transaction.ErrOwnership},
		"the group refuses the offsets":          {func(l *lab, _ *Transaction) { l.failOnce(kmsg.TxnOffsetCommit, "", kerr.UnknownMemberID) }, transaction.ErrOwnership},
		"the end is not acknowledged":            {func(l *lab, _ *Transaction) { l.failOnce(kmsg.EndTxn, "", kerr.UnknownServerError) }, transaction.ErrUnacknowledged},
	} {
		virtual.Subtest(t, name, func(t *testing.T) {
			l := newLab(t)
			l.commit(numbered(1), nil)
			tx := numbered(2)
			test.fault(l, tx)
			l.commit(tx, test.want)
			l.has(1, 1)
			l.commit(numbered(3), nil)
			l.commit(numbered(4), nil) // under the transactional id of the aborted one
			l.has(4, 4)
			l.reads("out", 1, 3, 4)
			l.reads(l.topics.Changelog, 1, 3, 4)
		})
	}
}

func TestRowsOfAPartitionUnderRestoreAreLeftToTheReplay(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.commit(numbered(1), nil)
		tx := numbered(2)
		tx.Parts[0].Restoring = true
		l.commit(tx, nil)
		l.has(1, 2)
		l.reads(l.topics.Changelog, 1, 2)
	})
}

func TestNothingIsCommittedToAChangelogThatIsBehindTheStore(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newLab(t)
		ahead := state.Position{Offset: 100, TopicID: l.topics.ChangelogID(), CaughtUpAt: time.Now()}
		must(t, l.Store.Apply([]state.Change{{Rows: numbered(1).Parts[0].Rows, Position: ahead}}))
		l.commit(numbered(2), ErrChangelog)
		l.has(1, 0)
	})
}

func TestADeadLetterIsFittedAndItsRefusalHoldsTheNextOnesBack(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.Fit = func(r *kgo.Record) { r.Value = r.Value[:1] }
		withLetter := func(n byte) *Transaction {
			tx := numbered(n)
			tx.Records = []*kgo.Record{{Topic: l.topics.DeadLetter, Value: []byte{n, 0, 0}}}
			tx.Letters = tx.Records
			return tx
		}
		l.commit(withLetter(1), nil)
		l.reads(l.topics.DeadLetter, 1)
		l.failOnce(kmsg.Produce, l.topics.DeadLetter, kerr.InvalidRecord)
		l.commit(withLetter(2), kerr.InvalidRecord)
		if !l.HeldBack.Keyless.Holds() {
			t.Error("the next dead letter would abort another transaction")
		}
	})
}
