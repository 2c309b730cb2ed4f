package worker

import (
	"context"
	"io"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/worker/outbox"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func onlyToFar(_ context.Context, call *callOf, r *reply) error {
	for _, value := range call.arguments {
		r.egress("test/far", "out", call.target.ID, string(value))
	}
	return nil
}

// The first row is left from the egress's earlier address, and must not be overtaken. The second kill
// comes when its record has reached the topic and the row is not removed yet.
func TestAnotherNameOfTheOwnClusterIsWrittenOnceAndInOrder(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l, a := far(t, "", "")
		l.become(onlyToFar)
		a.cutOff()
		l.up()
		l.put("in", 0, "K", "0")
		l.until("the row is committed", func() bool { return l.waiting() == 1 })
		l.settled()
		l.kill()
		l.module = loadModule(t, farModule(l.brokers[0], ""))
		if l.module.Egresses[1].OtherCluster == nil {
			t.Fatal("the module itself sees that the addresses are the same")
		}
		var written atomic.Bool
		out := l.cluster.TopicInfo("out").TopicID
		l.cluster.ControlKey(kmsg.Produce.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
			for _, topic := range r.(*kmsg.ProduceRequest).Topics {
				written.CompareAndSwap(false, topic.TopicID == out || topic.Topic == "out")
			}
			return nil, nil, false
		})
		want := []string{"0", "1", "2", "3"}
		for _, value := range want[1:] {
			l.put("in", 0, "K", value)
		}
		blocked, release := l.blockKey(kmsg.EndTxn, func(kmsg.Request) bool { return written.Load() }, func(kmsg.Request) (kmsg.Response, error, bool) {
			return nil, io.EOF, true
		})
		l.start()
		<-blocked
		l.kill()
		release()
		l.up()
		l.until("all records are written", func() bool { return len(l.read("out")) >= len(want) && l.waiting() == 0 })
		var got []string
		for _, r := range l.read("out") {
			got = append(got, string(r.Value))
			hasID := slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == outbox.HeaderID })
			if !r.Attrs.IsTransactional() || !hasID {
				t.Errorf("record %q: transactional %v, headers %v", r.Value, r.Attrs.IsTransactional(), r.Headers)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("the topic has %q", got)
		}
	})
}

func TestAClusterWithTheSameIDAndTopicNamesIsStillAnotherCluster(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := newAway(t)
		if _, err := a.admin.CreateTopics(t.Context(), 1, 1, nil, "app-mailbox"); err != nil {
			t.Fatal(err)
		}
		l := newLab(t, setting{module: farModule(a.address(), ""), broker: []kfake.Opt{kfake.ClusterID("away")}}, onlyToFar)
		l.up()
		l.put("in", 0, "K", "r0")
		l.until("the other cluster has the record", func() bool { return len(a.read("out")) == 1 })
	})
}
