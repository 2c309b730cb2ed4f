package worker

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/test/harness/proxy"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// behindRedpanda lets the lab's workers reach its only broker through the emulation of Redpanda.
func (l *lab) behindRedpanda(adjust ...func(*proxy.Filter)) *proxy.Redpanda {
	redpanda := proxy.ListenRedpanda(l.t, l.brokers[0], func(f *proxy.Filter) {
		f.InMemory = true
		for _, change := range adjust {
			change(f)
		}
	})
	l.change = func(c *Config) { c.Brokers = []string{redpanda.Addr()} }
	l.t.Cleanup(func() { // before the proxy closes
		if l.worker != nil {
			l.kill()
		}
	})
	return redpanda
}

func TestOnRedpandaAForgottenEpochRepeatsNoRecord(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ cut, restart bool }{
		"a whole log": {}, "a whole log at a start": {restart: true}, "a lost epoch": {cut: true}, "a lost epoch at a start": {true, true},
	} {
		virtual.Subtest(t, name, func(t *testing.T) {
			r := newReplicasOn(t, 1, 1, echo, kfake.MaxVersions(versionsOf("3.9")))
			redpanda := r.behindRedpanda()
			want := r.send("a", 5, 1)
			replica := r.follower("in", 0)
			r.elect("in", 0, replica)
			want = append(want, r.send("b", 2, 6)...)
			r.up()
			r.expect("K", want...)
			r.settled()
			r.network.freeze()
			if !c.cut {
				replica = r.follower("in", 0)
			}
			redpanda.ForgetsEpochs.Store(true)
			r.elect("in", 0, replica)
			if err := r.cluster.MoveTopicPartition("in", 0, 0); err != nil { // kfake has counted on from the replica's epoch
				t.Fatal(err)
			}
			want = append(want, r.send("c", 3, 8)...)
			if c.restart {
				r.kill()
				r.up()
			}
			r.network.thaw()
			r.expect("K", want...)
			if r.said.has("cut off") != c.cut || r.said.has("new_from=5") != c.cut {
				t.Errorf("the worker's log does not say that cut is %v", c.cut)
			}
		})
	}
}

func TestOnRedpandaAnAbortBeforeAnyRequestLosesNoOutput(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newLab(t, setting{partitions: 1, version: "3.9"}, echo)
		redpanda := l.behindRedpanda()
		l.up()
		var want []string
		send := func() {
			l.put("in", 0, "K", "a")
			want = append(want, fmt.Sprint(len(want)+1, ":a"))
			l.expect("K", want...)
			l.settled()
		}
		send()
		// The number of requests varies with the client's batches, so it may take several rounds to meet them all.
		met := map[string]bool{}
		for n := 0; n < 16 || !met["AddPartitionsToTxn"] || !met["Produce"] || !met["TxnOffsetCommit"] || !met["EndTxn"]; n++ {
			if n == 200 {
				t.Fatalf("aborts came only before %v", met)
			}
			redpanda.AbortBefore(n%8 + 1)
			send()
			met[redpanda.AbortedBefore()] = true
			if n >= 8 { // the first transaction of a new client has other requests, so the count could miss some for ever
				send()
			}
		}
		l.killAndWipe()
		l.up()
		send()
	})
}

func TestOnRedpandaOffsetsAreRepeatedWithoutAnAbort(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newLab(t, setting{partitions: 1, version: "3.9"}, echo)
		var refuse atomic.Bool
		l.behindRedpanda(func(f *proxy.Filter) {
			f.Change[kmsg.TxnOffsetCommit] = func(r kmsg.Response) {
				if refuse.Swap(false) {
					r.(*kmsg.TxnOffsetCommitResponse).Topics[0].Partitions[0].ErrorCode = kerr.RequestTimedOut.Code
				}
			}
		})
		l.up()
		l.settled()
		refuse.Store(true)
		l.put("in", 0, "K", "a")
		l.expect("K", "1:a")
		if l.said.has("transaction aborted") {
			t.Error("the transaction was aborted")
		}
	})
}

func TestOnRedpandaAnEmptyBatchAtTheEndHoldsNoTimer(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newLab(t, setting{partitions: 1, version: "3.9"}, func(ctx context.Context, call *callOf, r *reply) error {
			if string(call.arguments[0]) == "set" {
				r.delay(call.target, "due", 1000, "")
			}
			return echo(ctx, call, r)
		})
		redpanda := l.behindRedpanda()
		l.put("in", 0, "K", "set")
		for round := range int64(2) { // in the second, the empty batch is all that the reader gets, and has a new epoch
			l.put("in", 0, "K", "deleted")
			redpanda.Compact("in", 0)
			l.up()
			l.expect("K", "1:set", "2:due")
			l.until("the group has no lag", func() bool { return l.groupOffset("in", 0) == 2+round })
			l.kill()
			if err := l.cluster.MoveTopicPartition("in", 0, 0); err != nil {
				t.Fatal(err)
			}
		}
		l.up()
		l.put("in", 0, "K", "next")
		l.expect("K", "1:set", "2:due", "3:next")
		if l.said.has("cut off") || l.said.has("timers no longer wait") || l.said.has("could not read") {
			t.Error("the worker has raised a false alarm")
		}
	})
}

func TestOnRedpandaTheHistoryOfANewApplicationHasNoGap(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newLab(t, setting{version: "3.9"}, writesEnded)
		l.behindRedpanda()
		l.up()
		l.endRun("a", failedInFormat1)
		if runs, gaps := l.endedRuns(control.RunQuery{From: time.Now().Add(-48 * time.Hour)}); runs == "" || gaps != "" {
			t.Errorf("the runs are %q, and the gaps %q", runs, gaps)
		}
	})
}

func TestOnRedpandaTheTopicThatHoldsUpATransactionIsNamed(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newLab(t, setting{partitions: 1, version: "3.9", topics: []string{"other"}}, func(_ context.Context, call *callOf, r *reply) error {
			for _, a := range call.arguments {
				r.egress("test/out", call.target.ID, "K", string(a))
			}
			return nil
		})
		redpanda := l.behindRedpanda()
		l.up()
		written := func(n int) { l.await("the record is written", func() bool { return len(l.read("other")) == n }) }
		l.put("in", 0, "other", "a")
		written(1)
		redpanda.SetLeaderless("other", 0, true)
		l.put("in", 0, "other", "b")
		l.says("transaction aborted", `error="topic other partition 0 has no leader`)
		redpanda.SetLeaderless("other", 0, false)
		written(2)

		if err := l.cluster.DeleteTopic("other"); err != nil {
			t.Fatal(err)
		}
		l.put("in", 0, "other", "c")
		l.says("transaction aborted", "topic other does not exist")
		l.put("in", 0, "out", "d")
		l.expect("K", "d")
	})
}
