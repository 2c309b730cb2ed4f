package transfer_test

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/offline"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/rescale"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// interruptedRescale is an application that has run, with a rescale to three partitions that ended at a point.
func interruptedRescale(t *testing.T, point string) (*flock, *kfake.Cluster) {
	t.Helper()
	cluster := kfake.MustCluster(kfake.ListenFn(memnet.Listen), kfake.NumBrokers(1), kfake.SeedTopics(6, "in"), kfake.SeedTopics(3, "out"))
	t.Cleanup(cluster.Close)
	broker.WantNoMetrics(cluster)
	f := newFlockAt(t, cluster.ListenAddrs()[0])
	stop := f.start(4)
	f.send("id-1", "note")
	f.await(func(string) bool { return true })
	stop()
	c, crash := f.config(3), errors.New("crash")
	c.At = func(at string) error { return map[string]error{point: crash}[at] }
	if _, err := rescale.Run(t.Context(), c); !errors.Is(err, crash) {
		t.Fatal(err)
	}
	return f, cluster
}

// leaveOpen leaves a record in an open transaction.
func leaveOpen(t *testing.T, cluster *kfake.Cluster, r *kgo.Record) {
	t.Helper()
	client, err := virtual.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.TransactionalID("forgotten-"+r.Topic),
		kgo.TransactionTimeout(10*time.Minute), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := errors.Join(client.BeginTransaction(), client.ProduceSync(t.Context(), r).FirstErr()); err != nil {
		t.Fatal(err)
	}
}

// forget leaves a record in an open transaction of which no coordinator tells.
func forget(t *testing.T, cluster *kfake.Cluster, r *kgo.Record) {
	t.Helper()
	leaveOpen(t, cluster, r)
	cluster.ControlKey(int16(kmsg.ListTransactions), func(request kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		asked := request.(*kmsg.ListTransactionsRequest).ProducerIDFilters
		if i := slices.Index(asked, r.ProducerID); i >= 0 {
			asked[i] = -2
		}
		return nil, nil, false
	})
}

func journalEntry(t *testing.T, switched bool) *kgo.Record {
	t.Helper()
	r, err := offline.Entry{Work: offline.Rescale, FromGeneration: 1, ToGeneration: 2, FromPartitions: 4, ToPartitions: 3, Switched: switched}.Record("app")
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestARescaleEndsItsFirstTransactionsThatKafkaHasForgotten(t *testing.T) {
	virtual.Test(t, testARescaleEndsItsFirstTransactionsThatKafkaHasForgotten)
}

func testARescaleEndsItsFirstTransactionsThatKafkaHasForgotten(t *testing.T) {
	f, cluster := interruptedRescale(t, "journal/created")
	forget(t, cluster, journalEntry(t, false))
	barrier := state.AppendBarrier(nil, state.Barrier{Owner: "rescale", Time: time.Now()})
	forget(t, cluster, &kgo.Record{Topic: "app-changelog", Partition: 2, Key: state.BarrierKey(), Value: barrier})

	denied := cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.WriteTxnMarkers}, Err: kerr.ClusterAuthorizationFailed, Count: -1})
	_, said := f.command(clitest.ExitFailure, "--partitions", "3")
	clitest.Has(t, said, "Kafka has forgotten", "app-rescale-journal partition 0", "right Alter")
	denied.Remove()
	_, said = f.command(clitest.ExitOK, "--partitions", "3")
	clitest.Has(t, said, `"app-rescale-journal","partition":0,"offset":0,"committed":true`, `"app-changelog","partition":2`, `"committed":false`)

	stop := f.start(3)
	f.send("id-1", "note")
	f.await(func(string) bool { return true })
	stop()
	f.check()
}

func TestARescaleDoesNotGuessTheEndOfAForgottenTransactionThatMatters(t *testing.T) {
	virtual.Test(t, testARescaleDoesNotGuessTheEndOfAForgottenTransactionThatMatters)
}

func testARescaleDoesNotGuessTheEndOfAForgottenTransactionThatMatters(t *testing.T) {
	for _, r := range []*kgo.Record{journalEntry(t, true), {Topic: "app-changelog", Key: []byte{state.KindValue}, Value: []byte("a state")}} {
		f, cluster := interruptedRescale(t, "switch")
		forget(t, cluster, r)
		_, said := f.command(clitest.ExitFailure, "--partitions", "3")
		clitest.Has(t, said, "unknown whether that was committed", "topic "+r.Topic+" partition 0")
		if p := cluster.PartitionInfo(r.Topic, 0); p.LastStableOffset != r.Offset {
			t.Errorf("the transaction at offset %d of %s was ended: %+v", r.Offset, r.Topic, p)
		}
	}
}

func TestAnExportRefusesAChangelogThatLacksAMarker(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		f, cluster := interruptedRescale(t, "journal/created")
		f.command(clitest.ExitOK, "--abort")
		module := clitest.WriteModule(t, strings.Replace(rescaledModule, ", partitions: %d", "", 1), f.addr)
		export := func(code int) (said string) {
			_, said = clitest.Run(t, code, []string{"state", "export", "--module", module, filepath.Join(t.TempDir(), "states.jsonl")})
			return said
		}
		r := &kgo.Record{Topic: "app-changelog", Partition: 1, Key: []byte{state.KindValue}}
		leaveOpen(t, cluster, r)
		export(clitest.ExitOK) // the transaction runs
		cluster.ControlKey(int16(kmsg.ListTransactions), func(request kmsg.Request) (kmsg.Response, error, bool) {
			answer := request.ResponseKind().(*kmsg.ListTransactionsResponse)
			answer.TransactionStates = []kmsg.ListTransactionsResponseTransactionState{{TransactionalID: "app-w-0", ProducerID: r.ProducerID, TransactionState: "CompleteCommit"}}
			return answer, nil, true
		})
		clitest.Has(t, export(clitest.ExitFailure), "app-changelog partition 1", "run a worker")
	})
}
