package e2e

import (
	"encoding/binary"
	"hash/crc32"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// TestTransactionsThatKafkaForgets starts a worker whose changelog has transactions that their coordinator has ended, and the partition has
// not. Kafka may leave that behind when a broker is killed while it ends a transaction. What was committed has to count, and nothing else.
func TestTransactionsThatKafkaForgets(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{kafka44, kafka39} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			c := sharedBroker(t, kind, unverified)
			s := newScripted(t, c)
			w := s.app.start()
			w.awaitReady()
			for _, id := range []string{"a", "b", "c", "d", "e", "f", "g", "h"} { // over all partitions
				c.send(t, s.input(id, 0))
				s.awaitProcessed(t, id, 1)
			}
			w.stop()
			want := map[int32]bool{}
			for p, row := range lastProgress(t, c, s.app.topic("changelog"), s.app.topic("in")) {
				committed := len(want)%2 == 0
				progress, err := state.ParseProgress(row.Value)
				if err != nil {
					t.Fatal(err)
				}
				if want[p] = committed; !committed {
					progress.Transaction, progress.Position, progress.Finished = "worker-1/another/7", progress.Position+1, nil
				}
				lost := state.ValueKey(protocol.Address{Type: protocol.TypeName{Namespace: "e2e.bad", Name: "fn"}, ID: "forgotten"}, "note")
				forget(t, c, s.app.id+"-worker-1-0", row.Topic, p, map[string][]byte{
					string(row.Key): state.AppendProgress(nil, progress), string(lost): state.AppendValue(nil, state.Value{Type: "e2e.bad/note", Bytes: []byte("x")}),
				})
			}
			if len(want) != 4 {
				t.Fatalf("%d partitions have progress, want 4", len(want))
			}
			w = s.app.start()
			w.awaitReady()
			c.send(t, s.input("a", 1))
			s.awaitProcessed(t, "a", 2)
			w.stop()
			s.checkLives()
			got := map[int32]bool{0: false, 1: false, 2: false, 3: false}
			c.readToEnd(t, s.app.topic("changelog"), func(r *kgo.Record) {
				got[r.Partition] = got[r.Partition] || strings.Contains(string(r.Key), "forgotten")
			})
			for p, committed := range want {
				if got[p] != committed {
					t.Errorf("partition %d: the transaction counts: %v, want %v", p, got[p], committed)
				}
			}
		})
	}
}

// lastProgress are the last rows of the changelog about partitions of a topic, by partition of the changelog.
func lastProgress(t *testing.T, c *cluster, changelog, topic string) map[int32]*kgo.Record {
	t.Helper()
	last := map[int32]*kgo.Record{}
	c.readToEnd(t, changelog, func(r *kgo.Record) {
		if len(r.Key) == 0 || r.Key[0] != state.KindProgress {
			return
		}
		if of, _, err := state.ParseProgressKey(r.Key); err == nil && of == topic {
			last[r.Partition] = r
		}
	})
	return last
}

// forget writes records in a transaction that its coordinator knows nothing of.
func forget(t *testing.T, c *cluster, id, topic string, partition int32, rows map[string][]byte) {
	t.Helper()
	ctx := wait.Context(t)
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(int16(kmsg.Produce), 11) // a later one adds the partition to the transaction, and wants the topic's id
	client, err := kgo.NewClient(kgo.SeedBrokers(c.addr()), kgo.TransactionalID(id), kgo.MaxVersions(versions))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	producer, epoch, err := client.ProducerID(ctx)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now().UnixMilli()
	batch := kmsg.RecordBatch{PartitionLeaderEpoch: -1, Magic: 2, Attributes: 0x10, LastOffsetDelta: int32(len(rows) - 1),
		FirstTimestamp: now, MaxTimestamp: now, ProducerID: producer, ProducerEpoch: epoch, NumRecords: int32(len(rows))}
	offset := int32(0)
	for key, value := range rows {
		r := kmsg.Record{OffsetDelta: offset, Key: []byte(key), Value: value}
		r.Length = int32(len(r.AppendTo(nil)) - 1) // without the byte of the length itself, which is 0
		batch.Records = r.AppendTo(batch.Records)
		offset++
	}
	encoded := batch.AppendTo(nil)
	const lengthEnds, checked = 12, 21 // the checksum begins behind itself
	binary.BigEndian.PutUint32(encoded[8:], uint32(len(encoded)-lengthEnds))
	binary.BigEndian.PutUint32(encoded[17:], crc32.Checksum(encoded[checked:], crc32.MakeTable(crc32.Castagnoli)))

	r := kmsg.NewPtrProduceRequest()
	r.TransactionID, r.Acks, r.TimeoutMillis = &id, -1, int32(wait.Patience.Milliseconds())
	to := kmsg.NewProduceRequestTopic()
	to.Topic = topic
	on := kmsg.NewProduceRequestTopicPartition()
	on.Partition, on.Records = partition, encoded
	to.Partitions = append(to.Partitions, on)
	r.Topics = append(r.Topics, to)
	answer, err := r.RequestWith(ctx, client)
	if err == nil {
		err = kerr.ErrorForCode(answer.Topics[0].Partitions[0].ErrorCode)
	}
	if err != nil {
		t.Fatal(err)
	}
}
