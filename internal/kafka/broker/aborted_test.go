package broker_test

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// The answers to a consumer are full before they come to the end of the topic, whose records were aborted but for the last.
func TestAbortedRecordsAreNotReadWhereAnAnswerIsFull(t *testing.T) {
	virtual.Test(t, testAbortedRecordsAreNotReadWhereAnAnswerIsFull)
}

func testAbortedRecordsAreNotReadWhereAnAnswerIsFull(t *testing.T) {
	b := start(t, broker.Config{Topics: []broker.Topic{{Name: "names", Partitions: 1}}})
	producer := connect(t, b.Addr(), kgo.TransactionalID("t"))
	text := strings.Repeat("a", 1000)
	for i := range 10 {
		if err := producer.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		if err := producer.ProduceSync(wait.Context(t), &kgo.Record{Topic: "names", Value: []byte(text)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if err := producer.EndTransaction(wait.Context(t), kgo.TransactionEndTry(i == 9)); err != nil {
			t.Fatal(err)
		}
	}
	consumer := connect(t, b.Addr(), kgo.ConsumeTopics("names"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxBytes(1500), kgo.FetchMaxPartitionBytes(1500))
	fetches := consumer.PollFetches(wait.Context(t))
	if records := fetches.Records(); len(records) != 1 || records[0].Offset != 18 {
		t.Errorf("%d records were read: %v", len(records), fetches.Err())
	}
}
