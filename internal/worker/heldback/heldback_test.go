package heldback

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/outbox"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/router"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

const mailbox, deadLetters, audit = "app-mailbox", "app-dead-letter", "app-admin-audit"

var (
	mail    = &kgo.Record{Topic: mailbox, Key: []byte("k")}
	keyed   = &kgo.Record{Topic: deadLetters, Key: []byte("k")}
	keyless = &kgo.Record{Topic: deadLetters}
)

// lab is a Set with the topics of an application of two partitions.
type lab struct {
	*Set
	t      *testing.T
	client *kgo.Client
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newLab(t *testing.T) *lab {
	brokers, err := virtual.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "in"))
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
	return &lab{Set: New("app", plan, client, cluster.New(client), slog.New(slog.DiscardHandler)), t: t, client: client}
}

// holding checks which queues hold new records back.
func (l *lab) holding(want ...*Queue) {
	l.t.Helper()
	for _, q := range []*Queue{l.Mail, l.Keyed, l.Keyless} {
		if q.Holds() != slices.Contains(want, q) {
			l.t.Fatalf("queue %s holds records back: %v", q.Name, q.Holds())
		}
	}
}

// deliver returns why a held-back record cannot be released yet.
func (l *lab) deliver(q *Queue, r *kgo.Record) (err error) {
	q.Deliver(l.t.Context(), outbox.Item{Outbox: state.Outbox{Payload: outbox.AppendRecord(nil, r)}}, func(result error) { err = result })
	return err
}

func TestRecordsAreHeldBackOnceARefusalIsLikelyToLast(t *testing.T) {
	for err, failures := range map[*kerr.Error]int{kerr.TopicAuthorizationFailed: 1, kerr.UnknownServerError: maxFailures, kerr.MessageTooLarge: maxSizeFailures} {
		virtual.Subtest(t, err.Message, func(t *testing.T) {
			l := newLab(t)
			for range 2 { // a commit begins the count anew
				for range failures {
					l.holding()
					l.Refused(keyed, nil, err)
				}
				l.Committed([]*kgo.Record{mail}, nil)
				l.holding(l.Keyed, l.Keyless)
				l.Committed([]*kgo.Record{keyless}, []*kgo.Record{keyless})
			}
		})
	}
}

func TestErrorsOfTheProducerAndOfOtherTopicsHoldNothingBack(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newLab(t)
		for range maxSizeFailures {
			l.Refused(mail, nil, kerr.TopicAuthorizationFailed)
			l.Refused(keyed, nil, kerr.ProducerFenced)
			l.Refused(keyed, nil, context.Canceled)
			l.Refused(&kgo.Record{Topic: "out"}, nil, kerr.TopicAuthorizationFailed)
		}
		l.holding()
	})
}

func TestACompactedTopicHoldsBackOnlyDeadLettersWithoutAKey(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.Refused(keyed, []*kgo.Record{keyed, keyless}, kerr.InvalidRecord) // the broker has refused their batch
		l.holding(l.Keyless)
		l.Committed([]*kgo.Record{keyed}, []*kgo.Record{keyed})
		l.holding(l.Keyless)
		l.Committed([]*kgo.Record{keyless}, []*kgo.Record{keyless})
		l.holding()
	})
}

func TestATopicIsTriedAgainSomeTimeAfterATimeOut(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.TimedOut(t.Context(), false, false, context.DeadlineExceeded)
		l.holding()
		l.TimedOut(t.Context(), true, false, context.DeadlineExceeded)
		if l.deliver(l.Keyed, keyed) == nil {
			t.Error("the dead letter is released at once")
		}
		time.Sleep(retryRefusedAfter + time.Second)
		must(t, l.deliver(l.Keyed, keyed))
		l.holding(l.Keyed, l.Keyless) // only a commit proves that the topic accepts records
	})
}

// A new mailbox would hide that messages are lost.
func TestOnlyTheDeadLetterTopicIsCreatedAgain(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newLab(t)
		_, err := kadm.NewClient(l.client).DeleteTopics(t.Context(), mailbox, deadLetters)
		must(t, err)
		if a, b := l.deliver(l.Mail, mail), l.deliver(l.Keyed, keyed); !isUnknownTopic(a) || !isUnknownTopic(b) {
			t.Fatalf("the deleted topics give %v and %v", a, b)
		}
		time.Sleep(recreateEvery)
		if err := l.deliver(l.Keyed, keyed); err != nil || l.Keyed.Partitions() != 1 {
			t.Errorf("the dead-letter topic has %d partitions: %v", l.Keyed.Partitions(), err)
		}
		if err := l.deliver(l.Mail, mail); !isUnknownTopic(err) {
			t.Errorf("the mailbox gives %v", err)
		}
	})
}

func TestChangesAreRefusedWhileTheAuditTopicRefusesRecords(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newLab(t)
		must(t, l.Audit.Prepare(t.Context()))
		_, _, err := cluster.New(l.client).Topic(t.Context(), audit) // the first change has created it
		must(t, err)
		l.Refused(&kgo.Record{Topic: audit}, nil, kerr.TopicAuthorizationFailed)
		if l.Audit.Prepare(t.Context()) == nil {
			t.Error("the next change may abort another transaction")
		}
		l.holding()
		time.Sleep(retryAuditAfter + time.Second)
		must(t, l.Audit.Prepare(t.Context()))
	})
}

// rows collects what an outbox writes. Nothing of it is committed.
type rows struct {
	outbox.Store
	put []state.Row
}

func (r *rows) Number() uint64                                                 { return uint64(len(r.put)) }
func (r *rows) Put(row state.Row)                                              { r.put = append(r.put, row) }
func (r *rows) Scan(_, _ []byte, _ int, _ func(key, value []byte) error) error { return nil }

func TestAHeldBackRecordLiesInThePartitionOfItsSenderAndIsShown(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l, written := newLab(t), &rows{}
		box, err := outbox.New(outbox.Needs{}).Open(t.Context(), 1, outbox.Source{Store: written, Rows: written, Running: func() bool { return true }})
		must(t, err)
		l.Mail.hold(kerr.TopicAuthorizationFailed)
		for i := range 20 {
			id := strings.Repeat("x", maxSenderBytes-10+i)
			l.Mail.Put(1, box, id, nil)
			row, err := state.ParseOutbox(written.put[i].Value)
			must(t, err)
			if keeps := len(id) <= maxSenderBytes && router.Partition(id, 2) == 1; keeps != (row.Sender == id) || router.Partition(row.Sender, 2) != 1 {
				t.Errorf("an id of %d bytes in partition %d became %q", len(id), router.Partition(id, 2), row.Sender)
			}
		}
		if got := l.Status(box); len(got) != 1 || got[0].Topic != mailbox || got[0].Records != 20 || !strings.Contains(got[0].Advice, "Write and Describe") {
			t.Errorf("operators see %+v", got)
		}
	})
}
