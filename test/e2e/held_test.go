package e2e

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// TestOffsetsHeldForNothing starts workers whose group waits for the end of transactions that have ended. Kafka may leave that behind when a
// broker is killed while it ends a transaction.
func TestOffsetsHeldForNothing(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{kafka44, kafka39} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			c := sharedBroker(t, kind, unverified)
			s := newScripted(t, c)
			w := s.app.start()
			w.awaitReady()
			for i := range 3 {
				c.send(t, s.input("one", i))
				s.awaitProcessed(t, "one", i+1)
			}
			w.stop()
			for _, id := range []string{"worker-1-0", "worker-gone-0"} {
				holdOffsets(t, c, s.app.id, s.app.id+"-"+id, s.app.topic("in"))
			}
			for i := range 4 {
				w = s.app.start()
				w.awaitReady()
				c.send(t, s.input("one", 3+i))
				s.awaitProcessed(t, "one", 4+i)
				w.stop()
			}
			s.checkLives()
		})
	}
}

// unverified are the settings of a broker that takes what belongs to no transaction that its coordinator knows.
var unverified = map[string]string{"transaction.partition.verification.enable": "false"}

// holdOffsets commits offsets of a group for a transaction that its coordinator knows nothing of.
func holdOffsets(t *testing.T, c *cluster, group, id, topic string) {
	t.Helper()
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(int16(kmsg.TxnOffsetCommit), 4) // a later one adds the group to the transaction
	client, err := kgo.NewClient(kgo.SeedBrokers(c.addr()), kgo.TransactionalID(id), kgo.MaxVersions(versions))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	producer, epoch, err := client.ProducerID(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	r := kmsg.NewPtrTxnOffsetCommitRequest()
	r.TransactionalID, r.Group, r.ProducerID, r.ProducerEpoch, r.Generation = id, group, producer, epoch, -1
	of := kmsg.NewTxnOffsetCommitRequestTopic()
	of.Topic = topic
	known, err := kadm.NewClient(client).FetchOffsets(t.Context(), group)
	if err != nil || len(known[topic]) == 0 {
		t.Fatalf("group %s has offsets %v: %v", group, known, err)
	}
	for _, now := range known[topic] {
		at := kmsg.NewTxnOffsetCommitRequestTopicPartition()
		at.Partition, at.Offset, at.Metadata = now.Partition, now.At, &now.Metadata
		of.Partitions = append(of.Partitions, at)
	}
	r.Topics = append(r.Topics, of)
	answer, err := r.RequestWith(t.Context(), client)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range answer.Topics[0].Partitions {
		if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
			t.Fatal(err)
		}
	}
}
