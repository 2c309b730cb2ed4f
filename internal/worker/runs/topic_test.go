package runs

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/heldback"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// historyWith returns the History of a user who has one right on the topic.
func historyWith(t *testing.T, right kmsg.ACLOperation) *History {
	t.Helper()
	acl := kfake.ACL{Resource: kmsg.ACLResourceTypeTopic, Name: "app-", Pattern: kmsg.ACLResourcePatternTypePrefixed, Operation: right, Allow: true}
	c, err := virtual.NewCluster(kfake.NumBrokers(1), kfake.EnableSASL(), kfake.EnableACLs(), kfake.SeedTopics(1, "app-runs"),
		kfake.User("PLAIN", "worker", "secret", acl))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	client, err := virtual.NewClient(kgo.SeedBrokers(c.ListenAddrs()...), kgo.SASL(plain.Auth{User: "worker", Pass: "secret"}.AsMechanism()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	asks := cluster.New(client)
	return New(Config{Topic: "app-runs", Cluster: asks, Taken: func() bool { return false }, Create: func(ctx context.Context) (int32, error) {
		return heldback.PrepareTopic(ctx, client, asks, topics.Topic{Name: "app-runs", Partitions: 1})
	}})
}

func TestNoRecordEntersATransactionWithoutTheRightToWriteIt(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		for right, want := range map[kmsg.ACLOperation]int{kmsg.ACLOperationRead: 0, kmsg.ACLOperationAll: 1} {
			h := historyWith(t, right)
			h.Prepare(t.Context())
			if records := h.Add(&Batch{}, protocol.Address{ID: "a"}, &workflow.End{State: workflow.Failed}, time.Now()); len(records) != want {
				t.Errorf("with the right %s there are %d records: %v", right, len(records), h.topic.why)
			}
		}
	})
}
