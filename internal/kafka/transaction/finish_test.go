package transaction

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestTheCoordinatorTellsOnlyTheOutcomeOfTheLastTransaction(t *testing.T) {
	for _, c := range []struct {
		state                 string
		raised                int16
		timeout               time.Duration
		second, commit, known bool
	}{
		{cluster.StateCompleteCommit, 1, time.Second, true, true, true},
		{cluster.StateCompleteCommit, 0, time.Second, false, true, true},
		{cluster.StateCompleteCommit, 1, time.Second, false, false, false},
		{cluster.StateCompleteCommit, 2, time.Second, true, false, false},
		{cluster.StateCompleteCommit, -1, time.Second, true, false, false}, // a stale coordinator
		{cluster.StateCompleteAbort, 1, time.Second, false, false, true},
		{cluster.StateCompleteAbort, 2, time.Second, true, false, false},
		{cluster.StateEmpty, 1, time.Second, true, false, false},
		{cluster.StateEmpty, 2, withoutNote(time.Second + commitNote), true, false, false},
		{cluster.StateEmpty, 2, time.Second + abortNote, true, false, true},
		{cluster.StateCompleteAbort, 3, time.Second + commitNote, true, true, true}, // the transaction for the markers has timed out
	} {
		commit, known := OutcomeOf(cluster.Status{State: c.state, Epoch: 7 + c.raised, Timeout: c.timeout}, 7, c.second)
		if known != c.known || known && commit != c.commit {
			t.Errorf("%+v: committed %v, known %v", c, commit, known)
		}
	}
}

func TestTheOffsetsOfAGroupAreWhereKafkaPutsThem(t *testing.T) {
	// Java's hashes of the names are 96801, -1695069083 and the lowest int.
	for group, want := range map[string]int32{"app": 1, "shopping-cart": 33, "polygenelubricants": 0} {
		if got := offsetsPartition(group, 50); got != want {
			t.Errorf("group %s is in partition %d, want %d", group, got, want)
		}
	}
}

func TestNoCommitChangesTheProducerID(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		settings := start(t, "")
		f := finisher(t, settings)
		for range lastEpoch - 4 {
			if _, err := initialize(t.Context(), f.cluster.Requests, initRequest("app-w-0", time.Second)); err != nil {
				t.Fatal(err)
			}
		}
		s, producers := openSender(t, settings), map[int64]bool{}
		for range 20 {
			r := &kgo.Record{Topic: "out"}
			if _, err := s.Begin(t.Context(), false, "out"); err != nil {
				t.Fatal(err)
			}
			if s.Send(t.Context(), r) != nil || s.Flush(t.Context()) != nil || s.End(t.Context()) != nil {
				t.Fatal("the transaction is not committed")
			}
			if after, err := f.status(t.Context(), "app-w-0"); err != nil || after.Producer != r.ProducerID {
				t.Fatalf("the commit of producer %d in epoch %d leaves %+v, %v", r.ProducerID, r.ProducerEpoch, after, err)
			}
			producers[r.ProducerID] = true
		}
		if len(producers) != 2 {
			t.Errorf("the records have %d producer ids, want 2", len(producers))
		}
	})
}

// Redpanda answers so for an id that it does not know, and for a coordinator in trouble.
func TestAnIDThatRedpandaCannotDescribeIsFenced(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		brokers, err := virtual.NewCluster(kfake.NumBrokers(1), kfake.ClusterID("redpanda.1"), kfake.SeedTopics(1, "out"))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(brokers.Close)
		brokers.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeTransactions}, Err: kerr.UnknownServerError, Count: -1})
		p := open(t, Config{ID: "app-import", Version: 1, Kafka: at(t, brokers.ListenAddrs()...)})
		begin(t, p, "left open")
		if err := p.Finisher.Fence(t.Context(), p.ID, Scope{}); err != nil {
			t.Fatal(err)
		}
		if p.End(t.Context()) == nil {
			t.Error("the fenced producer commits")
		}
	})
}

func TestASweepLeavesAnApplicationWithALongerNameAlone(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		brokers, err := virtual.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "app-mailbox", "app-v2-mailbox"))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(brokers.Close)
		ids, err := finisher(t, at(t, brokers.ListenAddrs()...)).withoutOtherApplications(t.Context(), []string{"app-w1-0", "app-v2-w1-0", "app-pod-7-1"})
		if want := []string{"app-w1-0", "app-pod-7-1"}; err != nil || !slices.Equal(ids, want) {
			t.Errorf("%v are swept (%v), want %v", ids, err, want)
		}
	})
}
