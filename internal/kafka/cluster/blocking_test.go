package cluster

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// A producer has died with a transaction open, and somebody else has written behind it.
func TestATransactionThatReadersWaitForIsNamed(t *testing.T) {
	virtual.Test(t, testATransactionThatReadersWaitForIsNamed)
}

func testATransactionThatReadersWaitForIsNamed(t *testing.T) {
	brokers, err := virtual.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "in"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(brokers.Close)
	client := func(options ...kgo.Opt) *kgo.Client {
		c, err := virtual.NewClient(append(options, kgo.SeedBrokers(brokers.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		return c
	}
	write := func(to *kgo.Client, partition int32) {
		if err := to.ProduceSync(t.Context(), &kgo.Record{Topic: "in", Partition: partition}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	plain, dead := client(), client(kgo.TransactionalID("billing"), kgo.TransactionTimeout(10*time.Minute))
	write(plain, 0)
	write(plain, 1)
	before := time.Now()
	if err := dead.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	write(dead, 0)
	write(plain, 0)

	c := New(client())
	blocking := func() map[int32]Blocking {
		t.Helper()
		found, err := c.Blocking(t.Context(), "in", []int32{0, 1})
		if err != nil {
			t.Fatal(err)
		}
		return found
	}
	found := blocking()
	b, is := found[0]
	if len(found) != 1 || !is || b.From != 1 || b.ID != "billing" || b.Producer < 0 {
		t.Fatalf("%+v", found)
	}
	if b.Began.Before(before.Add(-time.Second)) || b.Began.After(time.Now()) || b.Until.Sub(b.Began) != 10*time.Minute {
		t.Errorf("it began %v (after %v) and ends %v", b.Began, before, b.Until)
	}

	for _, key := range []kmsg.Key{kmsg.ListTransactions, kmsg.DescribeProducers} {
		forbid(brokers, key)
		hidden := blocking()
		if got := hidden[0]; len(hidden) != 1 || got.From != 1 || got.ID != "" || (got.Producer < 0) != (key == kmsg.DescribeProducers) {
			t.Errorf("without the right to %s: %+v", key.Name(), hidden)
		}
	}

	if err := dead.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
		t.Fatal(err)
	}
	if found := blocking(); len(found) != 0 {
		t.Errorf("after its end: %+v", found)
	}
}

// forbid lets the brokers answer as they do to a user without the right to a request.
func forbid(brokers *kfake.Cluster, key kmsg.Key) {
	brokers.ControlKey(int16(key), func(r kmsg.Request) (kmsg.Response, error, bool) {
		brokers.KeepControl()
		answer := r.ResponseKind() // transactions that may not be described are not listed
		if producers, is := answer.(*kmsg.DescribeProducersResponse); is {
			one := kmsg.NewDescribeProducersResponseTopicPartition()
			one.ErrorCode = kerr.TopicAuthorizationFailed.Code
			topic := kmsg.NewDescribeProducersResponseTopic()
			topic.Topic, topic.Partitions = "in", append(topic.Partitions, one)
			producers.Topics = append(producers.Topics, topic)
		}
		return answer, nil, true
	})
}
