package transaction

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// protocols are the releases of Kafka whose clusters have each transaction protocol.
var protocols = map[string]struct {
	release string
	version int
}{"first protocol": {"3.9", 1}, "second protocol": {"", 2}}

// start is a broker with the topics in and out, of one partition each.
func start(t *testing.T, release string) kafka.Settings {
	t.Helper()
	b, err := broker.Start(broker.Config{Listen: memnet.Listen, KafkaVersion: release, Topics: []broker.Topic{{Name: "in", Partitions: 1}, {Name: "out", Partitions: 1}}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Close)
	return at(t, b.Addr())
}

func at(t *testing.T, brokers ...string) kafka.Settings {
	t.Helper()
	settings, err := kafka.NewSettings(brokers, nil)
	if err != nil {
		t.Fatal(err)
	}
	return settings.With(virtual.ClientOptions()...)
}

func finisher(t *testing.T, settings kafka.Settings) *Finisher {
	t.Helper()
	client, err := settings.Open()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return NewFinisher(cluster.New(client), settings, "app", slog.New(slog.NewTextHandler(t.Output(), nil)))
}

func open(t *testing.T, c Config) *Producer {
	t.Helper()
	c.Group, c.Timeout, c.Finisher = "app", 10*time.Second, finisher(t, c.Kafka)
	p, err := Open(t.Context(), c, Scope{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	return p
}

// begin begins a transaction with one record in topic out.
func begin(t *testing.T, p *Producer, value string) {
	t.Helper()
	if err := p.Begin(); err != nil {
		t.Fatal(err)
	}
	p.Produce(t.Context(), &kgo.Record{Topic: "out", Value: []byte(value)}, func(_ *kgo.Record, err error) {
		if err != nil {
			t.Errorf("produce %s: %v", value, err)
		}
	})
	if err := p.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// next is the next committed record of topic out.
func next(t *testing.T, reader *kgo.Client) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	fetches := reader.PollRecords(ctx, 1)
	if err := fetches.Err(); err != nil {
		t.Fatal(err)
	}
	return string(fetches.Records()[0].Value)
}

func readCommitted(t *testing.T, settings kafka.Settings) *kgo.Client {
	t.Helper()
	reader, err := settings.Open(kgo.ConsumeTopics("out"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(reader.Close)
	return reader
}

func TestAFencedProducerCannotCommitAndWhatItLeftIsAborted(t *testing.T) {
	for name, protocol := range protocols {
		virtual.Subtest(t, name, func(t *testing.T) {
			settings := start(t, protocol.release)
			dead := open(t, Config{ID: "app-dead-0", Version: protocol.version, Kafka: settings})
			begin(t, dead, "left open")
			if err := finisher(t, settings).Fence(t.Context(), "app-dead-0", Scope{}); err != nil {
				t.Fatal(err)
			}
			live := open(t, Config{ID: "app-live-0", Version: protocol.version, Kafka: settings})
			begin(t, live, "committed")
			if err := live.End(t.Context()); err != nil {
				t.Fatal(err)
			}
			if err := dead.End(t.Context()); !errors.Is(err, ErrUnacknowledged) {
				t.Errorf("a fenced producer ends its transaction with: %v", err)
			}
			if got := next(t, readCommitted(t, settings)); got != "committed" {
				t.Errorf("%q is read first", got)
			}
		})
	}
}

func TestOpeningIsRetriedUnlessNoRetryCanHelp(t *testing.T) {
	for refusal, final := range map[*kerr.Error]bool{
		kerr.TransactionalIDAuthorizationFailed: true, kerr.InvalidTransactionTimeout: true, kerr.ClusterAuthorizationFailed: false,
	} {
		virtual.Subtest(t, refusal.Message, func(t *testing.T) {
			cluster, err := virtual.NewCluster(kfake.NumBrokers(1))
			if err != nil {
				t.Fatal(err)
			}
			defer cluster.Close()
			cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.InitProducerID}, Err: refusal, Count: 1})
			var told strings.Builder
			settings := at(t, cluster.ListenAddrs()...)
			f := finisher(t, settings)
			f.log = slog.New(slog.NewTextHandler(&told, nil))
			p, err := OpenSender(t.Context(), Config{ID: "app-w-0", Timeout: 10 * time.Second, Kafka: settings, Finisher: f}, plainTopics())
			if final {
				if !errors.Is(err, refusal) || told.Len() > 0 {
					t.Errorf("it ends with: %v; and waited for: %v", err, &told)
				}
				return
			}
			if err != nil || !strings.Contains(told.String(), refusal.Message) {
				t.Fatalf("it ends with: %v; and waited for: %v", err, &told)
			}
			p.Close()
		})
	}
}

// stalled is a hook that holds the client's metadata goroutine when it hands on the records of a new topic.
type stalled struct {
	topic   string
	reached chan struct{}
	release chan struct{}
	once    sync.Once
}

func (s *stalled) OnProduceRecordPartitioned(r *kgo.Record, _ int32) {
	if r.Topic == s.topic {
		s.once.Do(func() { close(s.reached) })
		<-s.release
	}
}

// All records of a transaction are acknowledged while the client's metadata goroutine is still busy. Without the wait
// EndTransaction may abort the transaction and say that it went well.
func TestACommitWaitsForTheClientToKnowItsTopics(t *testing.T) {
	virtual.Test(t, testACommitWaitsForTheClientToKnowItsTopics)
}

func testACommitWaitsForTheClientToKnowItsTopics(t *testing.T) {
	hook := &stalled{topic: "out", reached: make(chan struct{}), release: make(chan struct{})}
	settings := start(t, "")
	p := open(t, Config{ID: "app-w-0", Version: 2, Kafka: settings, Options: []kgo.Opt{kgo.WithHooks(hook)}})
	if err := p.Begin(); err != nil {
		t.Fatal(err)
	}
	p.Produce(t.Context(), &kgo.Record{Topic: "out", Value: []byte("1")}, nil)
	<-hook.reached

	brief, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if err := p.End(brief); !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, ErrUnacknowledged) {
		t.Fatalf("the commit goes on while the client does not know its topics: %v", err)
	}
	close(hook.release)
	if err := p.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := p.End(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := next(t, readCommitted(t, settings)); got != "1" {
		t.Errorf("%q was committed", got)
	}
	begin(t, p, "2")
	if err := p.awaitTopics(brief); err != nil {
		t.Errorf("a topic that was produced to before is waited for again: %v", err)
	}
}
