package runs

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// followedTopic returns a History, and a producer for its topic.
func followedTopic(t *testing.T, opts ...kgo.Opt) (*History, *kgo.Client) {
	t.Helper()
	c, err := virtual.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "app-runs"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	client, err := virtual.NewClient(append(opts, kgo.SeedBrokers(c.ListenAddrs()...))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return New(Config{Topic: "app-runs", Cluster: cluster.New(client), Taken: func() bool { return false }}), client
}

func produce(t *testing.T, client *kgo.Client, e entry, fillers int) {
	t.Helper()
	records := []*kgo.Record{e.record("app-runs", "key", time.Now())}
	for range fillers {
		records = append(records, &kgo.Record{Topic: "app-runs"})
	}
	if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

func failureNow() entry {
	return entry{Run: &workflow.Row{State: workflow.Failed, Unexpected: true, Time: time.Now()}}
}

// expectRecorded asks twice, because the follower has to remember what it has not seen.
func expectRecorded(t *testing.T, h *History, failures int, want error) {
	t.Helper()
	for range 2 {
		if rows, err := h.RecordedFailures(t.Context()); len(rows) != failures || !errors.Is(err, want) {
			t.Errorf("%d failures with the error %v, want %d with %v", len(rows), err, failures, want)
		}
	}
}

func TestADeniedTopicProvesNoAbsenceOfFailures(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		expectRecorded(t, historyWith(t, kmsg.ACLOperationCreate), 0, control.ErrPartialHistory)
	})
}

func TestOnlyALastingTransactionMakesTheFailuresUnknown(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		h, client := followedTopic(t, kgo.TransactionalID("stopped"), kgo.TransactionTimeout(5*time.Minute))
		if err := client.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		produce(t, client, failureNow(), 0)
		time.Sleep(time.Second)
		expectRecorded(t, h, 0, nil)
		expectRecorded(t, New(h.Config), 0, control.ErrPartialHistory) // after a restart
		time.Sleep(commitTime)
		expectRecorded(t, h, 0, control.ErrPartialHistory)
		if err := client.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
			t.Fatal(err)
		}
		expectRecorded(t, h, 1, nil)
	})
}

func TestUnreadOffsetsAndGapsMakeTheFailuresUnknownForAnHour(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		h, client := followedTopic(t)
		produce(t, client, failureNow(), mostUnread)
		withGap, client := followedTopic(t)
		produce(t, client, entry{Gap: &control.RunGap{To: time.Now()}}, 0)
		expectRecorded(t, h, 0, control.ErrPartialHistory)
		expectRecorded(t, withGap, 0, control.ErrPartialHistory)
		if virtual.Enabled() {
			time.Sleep(control.FailedRunsFor + time.Minute)
			expectRecorded(t, h, 0, nil)
			expectRecorded(t, withGap, 0, nil)
		}
	})
}
