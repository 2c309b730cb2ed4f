package proxy

import (
	"cmp"
	"hash/crc32"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file has what Redpanda's partitions do otherwise than Kafka's.

// Compact removes the records of a partition's last batch. Redpanda leaves an empty batch in its place.
func (r *Redpanda) Compact(topic string, id int32) {
	end, _ := r.endOf(partition{topic, id})
	r.locked(func() { r.compacted[partition{topic, id}] = end })
}

// SetLeaderless takes the leader of a partition away from metadata and transactions, or gives it back.
func (r *Redpanda) SetLeaderless(topic string, id int32, is bool) {
	r.locked(func() { r.leaderless[partition{topic, id}] = is })
}

// describe hides leaders, and learns the topic ids by which fetches name their topics.
func (r *Redpanda) describe(metadata *kmsg.MetadataResponse) {
	r.state.Lock()
	defer r.state.Unlock()
	for _, t := range metadata.Topics {
		for i, p := range t.Partitions {
			r.topics[t.TopicID] = *t.Topic
			if r.leaderless[partition{*t.Topic, p.Partition}] {
				t.Partitions[i].Leader, t.Partitions[i].ErrorCode = -1, kerr.LeaderNotAvailable.Code
			}
		}
	}
}

func (r *Redpanda) endOf(p partition) (end int64, exists bool) { return r.list(p, -1) }

func (r *Redpanda) list(p partition, timestamp int64) (offset int64, exists bool) {
	answer := r.ask(&kmsg.ListOffsetsRequest{Version: 1, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{
		{Topic: p.topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: p.id, Timestamp: timestamp}}},
	}}).(*kmsg.ListOffsetsResponse)
	if len(answer.Topics) == 0 {
		return 0, false
	}
	return answer.Topics[0].Partitions[0].Offset, answer.Topics[0].Partitions[0].ErrorCode == 0
}

// fenceProducer is an unused producer id.
const fenceProducer = math.MaxInt64

// fence writes the control record with which a transaction begins in a partition, and reports whether
// the partition has a leader. A marker of fenceProducer takes the offset, and fetches hide it.
func (r *Redpanda) fence(p partition) (reached bool) {
	end, exists := r.endOf(p)
	r.locked(func() {
		reached = exists && !r.leaderless[p]
		r.fenced[p] = r.fenced[p] || reached && end == 0
	})
	if reached {
		r.ask(&kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{
			{ProducerID: fenceProducer, Committed: true, Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: p.topic, Partitions: []int32{p.id}}}},
		}})
	}
	return reached
}

// skipFences lets a search by time pass over the control record at offset 0.
func (r *Redpanda) skipFences(answer kmsg.Response) {
	r.state.Lock()
	defer r.state.Unlock()
	for _, t := range answer.(*kmsg.ListOffsetsResponse).Topics {
		for i, p := range t.Partitions {
			if p.Offset == 0 && p.Timestamp > 0 && r.fenced[partition{t.Topic, p.Partition}] {
				t.Partitions[i].Offset = 1
			}
		}
	}
}

func (r *Redpanda) epochEnd(request kmsg.Request) func(kmsg.Response) {
	if !r.ForgetsEpochs.Load() {
		return nil
	}
	return func(response kmsg.Response) {
		for i, t := range response.(*kmsg.OffsetForLeaderEpochResponse).Topics {
			for j, p := range t.Partitions {
				asked := request.(*kmsg.OffsetForLeaderEpochRequest).Topics[i].Partitions[j]
				if p.ErrorCode == 0 && asked.LeaderEpoch != asked.CurrentLeaderEpoch {
					t.Partitions[j].LeaderEpoch = asked.LeaderEpoch
					t.Partitions[j].EndOffset, _ = r.list(partition{t.Topic, p.Partition}, -2)
				}
			}
		}
	}
}

func (r *Redpanda) fetch(request kmsg.Request) func(kmsg.Response) {
	return func(answer kmsg.Response) {
		for _, t := range answer.(*kmsg.FetchResponse).Topics {
			r.locked(func() { t.Topic = cmp.Or(t.Topic, r.topics[t.TopicID]) })
			for i := range t.Partitions {
				r.hideFences(t.Topic, &t.Partitions[i], request.(*kmsg.FetchRequest).IsolationLevel)
			}
		}
		r.compact(answer)
	}
}

// hideFences removes the fences from an answer. If nothing is left, it reads on behind them.
func (r *Redpanda) hideFences(topic string, p *kmsg.FetchResponseTopicPartition, isolation int8) {
	for len(p.RecordBatches) > 0 {
		var next int64
		if p.RecordBatches, next = withoutFences(p.RecordBatches); len(p.RecordBatches) > 0 {
			return
		}
		// Only the partition has a limit: an answer of kfake that reaches MaxBytes lacks the list of
		// aborted transactions, and the client would take their records for committed.
		more := r.ask(&kmsg.FetchRequest{Version: 6, ReplicaID: -1, MaxBytes: math.MaxInt32, IsolationLevel: isolation, Topics: []kmsg.FetchRequestTopic{
			{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{{Partition: p.Partition, FetchOffset: next, PartitionMaxBytes: 1}}},
		}}).(*kmsg.FetchResponse)
		if len(more.Topics) == 0 || len(more.Topics[0].Partitions[0].RecordBatches) == 0 {
			time.Sleep(time.Millisecond) // the client asks again at once, which would stop a virtual clock
			return
		}
		*p = more.Topics[0].Partitions[0]
	}
}

// withoutFences returns the other batches, and the offset behind the last fence.
func withoutFences(batches []byte) (others []byte, next int64) {
	const lengthEnd = 12
	others = []byte{}
	for b := new(kmsg.RecordBatch); b.ReadFrom(batches) == nil; batches = batches[lengthEnd+b.Length:] {
		if b.ProducerID == fenceProducer {
			next = b.FirstOffset + 1
		} else {
			others = b.AppendTo(others)
		}
	}
	return append(others, batches...), next
}

func (r *Redpanda) compact(answer kmsg.Response) {
	r.state.Lock()
	defer r.state.Unlock()
	for _, t := range answer.(*kmsg.FetchResponse).Topics {
		for i, p := range t.Partitions {
			if end, is := r.compacted[partition{r.topics[t.TopicID], p.Partition}]; is {
				t.Partitions[i].RecordBatches = emptyBatchAt(p.RecordBatches, end)
			}
		}
	}
}

// emptyBatchAt returns the batches without the records of the one that ends before an offset.
func emptyBatchAt(batches []byte, end int64) []byte {
	const lengthEnd, checksumEnd = 12, 21 // places in a batch
	changed := []byte{}
	for b := new(kmsg.RecordBatch); b.ReadFrom(batches) == nil; changed = b.AppendTo(changed) {
		batches = batches[lengthEnd+b.Length:]
		if b.FirstOffset+int64(b.LastOffsetDelta) == end-1 {
			b.Length -= int32(len(b.Records))
			b.Attributes, b.NumRecords, b.Records = 0, 0, nil
			b.CRC = int32(crc32.Checksum(b.AppendTo(nil)[checksumEnd:], crc32.MakeTable(crc32.Castagnoli)))
		}
	}
	return changed
}
