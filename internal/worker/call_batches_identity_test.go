package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// These tests are about what a database is told of a record, so that it writes the record once.

// Two records wait with the same offset, because Kafka has cut the log. The second one is read again
// after a crash, and a third one has become a dead letter.
func TestRecordsThatWaitAtTheirKeysKeepTheirLeaderEpochs(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := &batchLab{}
		r := newReplicas(t, 1, l.store)
		l.lab = r.lab
		l.file = newModuleFile(l.lab, replaced("http://localhost:1/", l.serve().URL))
		l.up()
		l.put("in", 0, "ada", "v")
		replica := r.follower("in", 0)
		l.put("in", 0, "ada", "v")
		time.Sleep(5 * time.Minute)
		r.elect("in", 0, replica)
		l.put("in", 0, "ada", "v")
		l.put("in", 0, "bob", "v")
		time.Sleep(time.Minute)
		l.operator("bob", control.Change{Action: control.ActionSkip})
		l.killAndWipe()
		l.up()
		l.file.change(keyedTargets, batchTargets("size: 10"))
		l.expect("rows", "0/0:ada", "0/1:ada", "0/1:ada")
		if err := l.replay(l.letter().LetterPosition); err != nil {
			t.Fatal(err)
		}
		l.expect("rows", "0/0:ada", "0/1:ada", "0/1:ada", "0/2:bob")
		if _, got := l.calls(); !slices.Equal(got, []string{l.identity(0), l.identity(0), l.identity(1), l.identity(1)}) {
			t.Errorf("the records are of %q", got)
		}
	})
}

func TestATopicKeepsItsIdentityWhenItsClusterGainsOrLosesTopicIDs(t *testing.T) {
	for _, hidden := range []bool{true, false} {
		virtual.Subtest(t, fmt.Sprint("hidden=", hidden), func(t *testing.T) {
			l := &batchLab{}
			l.lab = newLab(t, setting{version: "v3.9", module: replaced(keyedTargets, batchTargets("size: 10"))}, l.store)
			for i, hide := range []bool{hidden, !hidden} {
				hideTopicIDs(l.lab, hide)
				l.up()
				l.add(0, 1, "v")
				l.hasRows(i + 1)
				if err := l.stop(); err != nil {
					t.Fatal(err)
				}
			}
			if _, got := l.calls(); got[0] != got[1] || (got[0] == "in  0") != hidden {
				t.Errorf("the records are of %q", got)
			}
		})
	}
}

func TestNoGapCoversACompactedRecordThatMayHaveBeenRead(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newBatchLab(t, 1, batchTargets("size: 10"))
		var gaps sync.Map // by offset
		l.become(func(ctx context.Context, call *callOf, r *reply) error {
			for _, argument := range call.typed {
				offset, _ := strconv.Atoi(string(protocol.MetadataValue(argument, protocol.OffsetKey)))
				gaps.Store(offset, string(protocol.MetadataValue(argument, protocol.GapKey)))
			}
			return l.store(ctx, call, r)
		})
		if _, err := l.admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "cleanup.policy", Value: new("compact")}}, "in"); err != nil {
			t.Fatal(err)
		}
		for _, key := range []string{"ada", "bob", "bob", "dan"} {
			l.put("in", 0, key, "v")
		}
		l.cluster.Compact()
		writer := manualProducer(t, l.brokers, kgo.TransactionalID("writer"))
		write := func(end kgo.TransactionEndTry) {
			err := errors.Join(writer.BeginTransaction(), writer.ProduceSync(t.Context(), &kgo.Record{Topic: "in", Key: []byte("cy"), Value: []byte("v")}).FirstErr())
			if err = errors.Join(err, writer.EndTransaction(t.Context(), end)); err != nil {
				t.Fatal(err)
			}
		}
		write(kgo.TryCommit)
		write(kgo.TryCommit)
		l.up()
		l.hasRows(5)
		write(kgo.TryAbort)
		write(kgo.TryCommit)
		l.hasRows(6)
		for offset, want := range map[int]string{0: "", 2: "", 4: "", 6: "1", 10: "3"} {
			if got, _ := gaps.Load(offset); got != want {
				t.Errorf("offset %d has the gap %v, want %q", offset, got, want)
			}
		}
	})
}

func TestAFailingRecordIsFoundAtOnceAfterAReloadAddsBatches(t *testing.T) {
	for _, failed := range []bool{true, false} {
		virtual.Subtest(t, fmt.Sprint("failed before=", failed), func(t *testing.T) {
			l := newBatchLab(t, 1, keyedTargets)
			held := newGate("ada")
			l.become(held.behind(l.store))
			for _, value := range []string{"v", "v", "bad", "v"} {
				l.put("in", 0, "ada", value)
			}
			l.up()
			l.reaches(1, "held calls", held.held)
			if failed {
				held.open()
				time.Sleep(5 * time.Second)
			}
			l.file.change(keyedTargets, batchTargets("size: 10"))
			if !failed {
				held.open()
			}
			time.Sleep(3 * time.Second)
			if got := l.waitsAt(); !slices.Equal(got, []control.Origin{{Topic: "in", Offset: 2}}) {
				t.Fatalf("it waits at %v", got)
			}
			l.hasRows(2)
		})
	}
}
