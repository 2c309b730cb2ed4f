package statefuntest

import (
	"context"
	"crypto/rand"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// defaultBatch is the size of a batch for which the module sets none.
const defaultBatch = 1000

// A reading is a topic as one function of batches reads it.
type reading struct {
	function statefun.TypeName
	topic    string
}

// A partition is the only one of a topic.
type partition struct {
	id, topicID string
	next        int64
}

// Produce gives records of a topic to a function of [statefun.Batches], and delivers all that comes
// of them. [Keyed] gives a record a key. Up to 1,000 records come in one batch. With [Seed], they are
// cut into batches by chance, and some answers are lost, so that their records come again.
//
// Offsets begin at 0. The id of the topic is random even with a seed, so [statefun.Once] does not
// take the records for those that an earlier test has written to the same database.
func (h *Harness) Produce(to statefun.TypeName, topic string, values ...statefun.TypedValue) {
	h.t.Helper()
	h.must(h.TryProduce(to, topic, values...))
}

// TryProduce is Produce that returns the first error of a function.
func (h *Harness) TryProduce(to statefun.TypeName, topic string, values ...statefun.TypedValue) error {
	p := h.partitions[reading{to, topic}]
	if p == nil {
		var id [16]byte
		_, _ = rand.Read(id[:]) // it never fails
		p = &partition{id: protocol.PartitionID(topic, id, 0), topicID: protocol.TopicIDText(id)}
		h.partitions[reading{to, topic}] = p
	}
	for _, v := range values {
		v = Forwarded(v, statefun.Origin{Topic: topic, Offset: p.next, Timestamp: h.now}).WithHeaders(
			statefun.Header{Key: protocol.SourceKey, Value: []byte(topic)},
			statefun.Header{Key: protocol.TopicIDKey, Value: []byte(p.topicID)},
			statefun.Header{Key: protocol.LeaderEpochKey, Value: []byte("0")})
		if err := h.accept(nil, to.At(p.id), v); err != nil {
			return err
		}
		h.queue[len(h.queue)-1].produced = true
		p.next++
	}
	return h.run()
}

// loseAnswer may call a function of batches with its next records and drop the result, as a crash does.
func (h *Harness) loseAnswer(target protocol.Address) {
	if len(h.partitions) == 0 { // Other tests keep the runs that their seeds stand for.
		return
	}
	var lost rounds
	size := h.random.IntN(2) * (1 + h.random.IntN(maxBatch))
	for _, in := range h.queue {
		if in.produced && in.target == target && len(lost.batch) < size {
			lost.batch = append(lost.batch, in)
		}
	}
	if len(lost.batch) > 0 {
		_, _ = h.request(context.Background(), target, &lost)
	}
}
