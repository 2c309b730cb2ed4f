package cluster

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// developmentClient writes to a development broker of its own.
func developmentClient(t *testing.T) *kgo.Client {
	t.Helper()
	b, err := broker.Start(broker.Config{Listen: memnet.Listen})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Close)
	return manualClient(t, b.Addr())
}

// manualClient writes each record to the partition that it names.
func manualClient(t *testing.T, addresses ...string) *kgo.Client {
	t.Helper()
	client, err := virtual.NewClient(kgo.SeedBrokers(addresses...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// Where partitions were added by hand, at least half of the rows are misplaced. One stray row says nothing, and must not keep an
// application from starting.
func TestALayoutIsJudgedByManyRows(t *testing.T) { virtual.Test(t, testALayoutIsJudgedByManyRows) }

func testALayoutIsJudgedByManyRows(t *testing.T) {
	client := developmentClient(t)
	const laidOutFor = 2
	for partitions, stray := range map[int32]int{laidOutFor: 3, 3: 0, 4: 0} {
		topic := fmt.Sprint("changelog-", partitions)
		if _, err := kadm.NewClient(client).CreateTopic(t.Context(), partitions, 1, nil, topic); err != nil {
			t.Fatal(err)
		}
		var rows []*kgo.Record
		for i := range 40 {
			id := fmt.Sprint("id", i)
			p := int32(protocol.KeyHash(id) % laidOutFor)
			if i < stray {
				p = 1 - p
			}
			rows = append(rows, &kgo.Record{Topic: topic, Partition: p, Key: state.ValueKey(protocol.Address{ID: id}, "count")})
		}
		if err := client.ProduceSync(t.Context(), rows...).FirstErr(); err != nil {
			t.Fatal(err)
		}
		err := New(client).CheckLayout(t.Context(), topic, partitions)
		var misplaced *MisplacedError
		if errors.As(err, &misplaced) != (partitions != laidOutFor) || misplaced == nil && err != nil {
			t.Errorf("%d partitions, %d stray rows: %v", partitions, stray, err)
		}
	}
}

// Each transaction writes read positions, which lie in the right place for any number of partitions, and a busy id has many rows.
func TestALayoutIsJudgedByDifferentIDs(t *testing.T) {
	virtual.Test(t, testALayoutIsJudgedByDifferentIDs)
}

func testALayoutIsJudgedByDifferentIDs(t *testing.T) {
	client := developmentClient(t)
	for _, addedTo := range []int32{1, 2} {
		topic := fmt.Sprint("changelog-", addedTo)
		if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 2*addedTo, 1, nil, topic); err != nil {
			t.Fatal(err)
		}
		var rows []*kgo.Record
		put := func(id string) {
			p := int32(protocol.KeyHash(id) % uint32(addedTo))
			rows = append(rows,
				&kgo.Record{Topic: topic, Partition: p, Key: state.ValueKey(protocol.Address{ID: id}, "count")},
				&kgo.Record{Topic: topic, Partition: p, Key: state.ProgressKey("orders", p)})
		}
		for i := range 40 {
			id := fmt.Sprint("id", i)
			put(id)
			for inPlace := protocol.KeyHash(id)%uint32(addedTo) == protocol.KeyHash(id)%uint32(2*addedTo); inPlace && i < 10 && len(rows)%500 > 0; {
				put(id)
			}
		}
		if err := client.ProduceSync(t.Context(), rows...).FirstErr(); err != nil {
			t.Fatal(err)
		}
		var misplaced *MisplacedError
		if err := New(client).CheckLayout(t.Context(), topic, 2*addedTo); !errors.As(err, &misplaced) {
			t.Errorf("%d partitions became %d: %v", addedTo, 2*addedTo, err)
		}
	}
}

// The first partition decides if it has enough ids: a worker must start while another one has no leader.
func TestALayoutIsJudgedByTheFirstPartition(t *testing.T) {
	virtual.Test(t, testALayoutIsJudgedByTheFirstPartition)
}

func testALayoutIsJudgedByTheFirstPartition(t *testing.T) {
	brokers, err := virtual.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "changelog"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(brokers.Close)
	client := manualClient(t, brokers.ListenAddrs()...)
	var rows []*kgo.Record
	for i := range 100 {
		id := fmt.Sprint("id", i)
		rows = append(rows, &kgo.Record{Topic: "changelog", Partition: int32(protocol.KeyHash(id) % 2), Key: state.ValueKey(protocol.Address{ID: id}, "count")})
	}
	if err := client.ProduceSync(t.Context(), rows...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	var asked atomic.Int32
	brokers.ControlKey(int16(kmsg.Fetch), func(r kmsg.Request) (kmsg.Response, error, bool) {
		brokers.KeepControl()
		for _, topic := range r.(*kmsg.FetchRequest).Topics {
			for _, p := range topic.Partitions {
				asked.Store(max(asked.Load(), p.Partition))
			}
		}
		return nil, nil, false
	})
	if err := New(client).CheckLayout(t.Context(), "changelog", 2); err != nil || asked.Load() != 0 {
		t.Errorf("%v, after a look at partition %d", err, asked.Load())
	}
}
