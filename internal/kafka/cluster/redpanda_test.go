package cluster

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// answering starts a cluster with the topic "log", in which answer fills in the responses to one kind of request.
func answering[R kmsg.Response](t *testing.T, id string, key kmsg.Key, answer func(R)) (*kfake.Cluster, *Client) {
	t.Helper()
	brokers, err := virtual.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "log"), kfake.ClusterID(id))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(brokers.Close)
	brokers.ControlKey(key.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		brokers.KeepControl()
		response := r.ResponseKind()
		answer(response.(R))
		return response, nil, true
	})
	return brokers, New(manualClient(t, brokers.ListenAddrs()[0]))
}

func leaveOpen(t *testing.T, brokers *kfake.Cluster, id string) (producer int64) {
	t.Helper()
	client, err := virtual.NewClient(kgo.SeedBrokers(brokers.ListenAddrs()...), kgo.TransactionalID(id))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	record := &kgo.Record{Topic: "log"}
	if err := errors.Join(client.BeginTransaction(), client.ProduceSync(t.Context(), record).FirstErr()); err != nil {
		t.Fatal(err)
	}
	return record.ProducerID
}

func TestAnIncompleteListOfTransactionsProvesNothing(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		cluster string
		listed  []kmsg.ListTransactionsResponseTransactionState
	}{
		"an empty list of any cluster": {cluster: "some"},
		"a part from Redpanda":         {"redpanda.1", []kmsg.ListTransactionsResponseTransactionState{{TransactionalID: "other", ProducerID: -7}}},
	} {
		virtual.Subtest(t, name, func(t *testing.T) {
			brokers, client := answering(t, c.cluster, kmsg.ListTransactions, func(r *kmsg.ListTransactionsResponse) { r.TransactionStates = c.listed })
			want := []Writer{{leaveOpen(t, brokers, "guessed"), "guessed", true}, {leaveOpen(t, brokers, "stranger"), "", true}}
			candidates := func(context.Context) ([]string, error) { return []string{"never-used", "guessed"}, nil }
			open, err := client.OpenTransactions(t.Context(), candidates, "log", []int32{0})
			if err != nil || len(open) != 2 || !slices.Contains(open, want[0]) || !slices.Contains(open, want[1]) {
				t.Errorf("%v are open (%v), want %v", open, err, want)
			}
			if hanging, err := client.Hanging(t.Context(), "log", []int32{0}); !errors.Is(err, ErrHidden) {
				t.Errorf("%v are taken for forgotten (%v)", hanging, err)
			}
			if unfinished, err := client.Unfinished(t.Context(), func(string) bool { return true }); !errors.Is(err, ErrHidden) {
				t.Errorf("only %v are taken for unfinished (%v)", unfinished, err)
			}
		})
	}
}

func TestAPartitionWithoutALeaderMayHaveWriters(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		_, client := answering(t, "some", kmsg.DescribeProducers, func(r *kmsg.DescribeProducersResponse) {
			r.Topics = []kmsg.DescribeProducersResponseTopic{
				{Topic: "log", Partitions: []kmsg.DescribeProducersResponseTopicPartition{{ErrorCode: kerr.NotLeaderForPartition.Code}}},
			}
		})
		if writers, err := client.Writers(t.Context(), nil, []int32{0}, "log"); err == nil {
			t.Errorf("the writers are said to be %v", writers)
		}
	})
}

func TestTheEpochOfARecordIsFoundWhenTheBrokerGivesTheCurrentOne(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		brokers, client := threeEpochs(t)
		for offset, want := range map[int64]int64{3: 0, 10: 10, 19: 10, 25: 20} {
			misanswerSearch(brokers, offset)
			if got, _, err := client.EpochStart(t.Context(), "log", 0, time.Now().Add(-time.Hour)); got != want || err != nil {
				t.Errorf("the epoch of offset %d begins at %d (%v), want %d", offset, got, err, want)
			}
		}
	})
}

func TestRedpandaIsRecognizedWithoutAnID(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		_, client := answering(t, "", kmsg.Metadata, func(r *kmsg.MetadataResponse) { r.ClusterID = kmsg.StringPtr(state.NoClusterYet) })
		if id, err := ID(t.Context(), client.Requests, slog.New(slog.DiscardHandler)); !kafka.IsRedpanda(id) || err != nil {
			t.Errorf("the id is %q (%v)", id, err)
		}
	})
}
