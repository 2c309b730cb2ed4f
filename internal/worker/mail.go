package worker

import (
	"log/slog"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/heldback"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/outbox"
	"github.com/statefun-kafka/statefun-kafka/router"
)

// mail are the records of the mailbox topic: messages that another worker may have to get. Only the loop adds some.
type mail struct {
	effects    *nextTransaction
	partitions partitions // of the worker
	count      int32      // partitions of the application
	held       *heldback.Queue
	log        *slog.Logger
}

// addRecord adds a message of a partition to the next transaction: for the topic, or for the outbox while the topic refuses it, or has not yet
// got what the partition has sent before.
func (m *mail) addRecord(from int32, r *kgo.Record) {
	p := m.partitions[from]
	if p == nil || !m.held.Holds() && !p.outbox.Has(m.held.Name) {
		m.effects.addRecord(r)
		return
	}
	m.held.Put(p.id, p.outbox, senderOf(r.Value), outbox.AppendRecord(nil, &kgo.Record{Key: r.Key, Value: r.Value}))
}

// senderOf gives the id of the function that has sent a message; empty: it comes from elsewhere. With it messages keep their order in a
// rescale.
func senderOf(envelope []byte) string {
	if e, err := protocol.ParseEnvelope(envelope); err == nil {
		if caller, _, err := protocol.ParseInvocation(e.Invocation); err == nil && caller != nil {
			return caller.ID
		}
	}
	return ""
}

// waits reports whether messages are held back.
func (m *mail) waits() bool {
	for _, p := range m.partitions {
		if p.outbox != nil && p.outbox.Has(m.held.Name) {
			return true
		}
	}
	return false
}

// release writes a message that was held back, in the transaction that removes its row. It does not look into the message, which a newer
// version may have written.
func (m *mail) release(row outbox.Result) {
	r, err := outbox.ParseRecord(row.Payload)
	if err != nil { // which the target has read
		m.log.Error("a message that was held back cannot be read", "id", row.ID, "error", err)
		return
	}
	r.Topic, r.Partition = m.held.Topic.Name, router.Partition(string(r.Key), m.count)
	m.effects.addRecord(r)
}
