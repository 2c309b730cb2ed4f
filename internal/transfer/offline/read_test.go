package offline

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/test/harness/proxy"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

const (
	perPartition = 50
	late         = 3100 * time.Millisecond // released versions take three seconds without a record for the end
)

// slowed gives a filled broker behind a proxy.
func slowed(t *testing.T) (*proxy.Proxy, *Application) {
	t.Helper()
	b, err := broker.Start(broker.Config{Topics: []broker.Topic{{Name: "in", Partitions: 2}}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Close)
	fill(t, at(t, b.Addr()).With(kgo.RequestTimeoutOverhead(wait.Patience)))
	p := proxy.Start(t, b.Addr())
	return p, application(t, at(t, p.Addr()).With(kgo.RequestTimeoutOverhead(wait.Patience)))
}

// inMemory gives a cluster for the virtual clock, with an empty topic of two partitions.
func inMemory(t *testing.T) (*kfake.Cluster, kafka.Settings) {
	t.Helper()
	c, err := virtual.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "in"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c, at(t, c.ListenAddrs()[0]).With(virtual.ClientOptions()...)
}

// silenced reads a filled cluster that answers no fetch.
func silenced(t *testing.T) *Application {
	t.Helper()
	c, settings := inMemory(t)
	fill(t, settings)
	c.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		return nil, nil, true
	})
	return application(t, settings)
}

func at(t *testing.T, address string) kafka.Settings {
	t.Helper()
	settings, err := kafka.NewSettings([]string{address}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return settings
}

// fill writes to both partitions of the topic. Each ends in an aborted transaction.
func fill(t *testing.T, settings kafka.Settings) {
	t.Helper()
	producer, err := settings.Open(kgo.TransactionalID("test"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	for _, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort} {
		if err := producer.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		for i := range 2 * perPartition {
			producer.Produce(t.Context(), &kgo.Record{Topic: "in", Partition: int32(i % 2), Value: fmt.Append(nil, i/2, bool(end))}, nil)
		}
		if err := producer.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := producer.EndTransaction(t.Context(), end); err != nil {
			t.Fatal(err)
		}
	}
}

func application(t *testing.T, settings kafka.Settings) *Application {
	t.Helper()
	a, err := Open(Config{ID: "app", What: "test", Reading: settings, Producing: settings})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(a.Close)
	return a
}

// readAll gives how many records of each partition were read.
func readAll(t *testing.T, a *Application, without int64) (map[int32]int, error) {
	t.Helper()
	spans, err := a.Spans(t.Context(), "in", 2, nil)
	if err != nil {
		t.Fatal(err)
	}
	for p, s := range spans {
		spans[p] = Span{s.From, s.Last - without}
	}
	read := map[int32]int{}
	return read, a.Records(t.Context(), "in", spans, func(p int32, records []*kgo.Record) error {
		for _, r := range records {
			if want := fmt.Sprint(read[p], true); string(r.Value) != want {
				t.Errorf("partition %d: %s came for %s", p, r.Value, want)
			}
			read[p]++
		}
		return nil
	})
}

func TestAReadEndsAtTheLastOffsetHoweverSlowTheBrokerIs(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		delivery proxy.Delivery
		without  int64 // offsets at the end
	}{
		"quick": {},
		"quick, and the last offsets have no record": {without: 1},
		"answered late": {delivery: proxy.Delivery{Delay: late}},
		"answered late, and the last ones are aborted": {delivery: proxy.Delivery{Delay: late}, without: 1},
		"cut, and late":   {delivery: proxy.Delivery{Delay: late, Cut: true, Times: 2}},
		"above the quota": {delivery: proxy.Delivery{Quota: late}},
		"above the quota, and the last ones are aborted": {delivery: proxy.Delivery{Quota: late}, without: 1},
		"over a slow link": {delivery: proxy.Delivery{Rate: 500}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p, a := slowed(t)
			p.Deliver(kmsg.Fetch, test.delivery)
			read, err := readAll(t, a, test.without)
			if err != nil || !maps.Equal(read, map[int32]int{0: perPartition, 1: perPartition}) {
				t.Errorf("%v records were read: %v", read, err)
			}
		})
	}
}

func TestABrokerThatNeverAnswersIsAnError(t *testing.T) {
	virtual.Test(t, testABrokerThatNeverAnswersIsAnError)
}

func testABrokerThatNeverAnswersIsAnError(t *testing.T) {
	a := silenced(t)
	a.patience = time.Second
	shown := 0
	a.Meter = Meter{show: func(Progress) { shown++ }}
	a.Meter.Phase("read in", 0)
	read, err := readAll(t, a, 0)
	if err == nil || !strings.Contains(err.Error(), "read in partition 0: no record has come for 1s, and those from offset 0 to 101 are missing") {
		t.Errorf("%v records were read: %v", read, err)
	}
	if shown == 0 {
		t.Error("no progress was shown meanwhile")
	}
}

func TestAReadThatIsCancelledEnds(t *testing.T) { virtual.Test(t, testAReadThatIsCancelledEnds) }

func testAReadThatIsCancelledEnds(t *testing.T) {
	a := silenced(t)
	ctx, cancel := context.WithCancel(t.Context())
	a.Meter = Meter{show: func(Progress) { cancel() }}
	a.Meter.Phase("read in", 0)
	err := a.Records(ctx, "in", map[int32]Span{0: {0, 5}}, func(int32, []*kgo.Record) error { return nil })
	if err == nil || ctx.Err() == nil {
		t.Errorf("the read ended with %v", err)
	}
}

// While a partition gets another leader, brokers tell of none.
func TestSpansWaitForANewLeader(t *testing.T) { virtual.Test(t, testSpansWaitForANewLeader) }

func testSpansWaitForANewLeader(t *testing.T) {
	c, settings := inMemory(t)
	a := application(t, settings)
	election := c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Metadata}, Topic: "in", Partitions: []int32{1}, Err: kerr.LeaderNotAvailable, Count: 5})
	spans, err := a.Spans(t.Context(), "in", 2, nil)
	if want := map[int32]Span{0: {0, -1}, 1: {0, -1}}; err != nil || !maps.Equal(spans, want) {
		t.Errorf("the spans are %v, want %v: %v", spans, want, err)
	}
	if election.Hits() != 5 {
		t.Errorf("the brokers told %d times of no leader, want 5", election.Hits())
	}
}
