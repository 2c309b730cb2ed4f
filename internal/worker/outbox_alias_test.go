package worker

import (
	"context"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/worker/outbox"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func onlyToFar(_ context.Context, call *callOf, r *reply) error {
	r.egress("test/far", "out", call.target.ID, string(call.arguments[0]))
	return nil
}

// The row that the egress has left in the outbox under its earlier address is delivered too.
func TestAnotherNameOfTheOwnClusterIsWrittenInTheTransaction(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l, a := far(t, "", "")
		l.become(onlyToFar)
		a.cutOff()
		l.up()
		l.put("in", 0, "K", "earlier")
		l.until("the row is committed", func() bool { return l.waiting() == 1 })
		l.settled()
		l.kill()
		l.module = loadModule(t, farModule(l.brokers[0], ""))
		l.up()
		l.put("in", 0, "K", "later")
		l.until("both records are written", func() bool { return len(l.read("out")) == 2 })
		for _, r := range l.read("out") {
			byOutbox := slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == outbox.HeaderID })
			if byOutbox != (string(r.Value) == "earlier") {
				t.Errorf("record %q has the headers %v", r.Value, r.Headers)
			}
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
