package txn

import (
	"log/slog"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/heldback"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/outbox"
	"github.com/statefun-kafka/statefun-kafka/router"
)

// Mail writes the records of the mailbox topic: messages whose receiver may be on another worker. It
// exists beside Next because 0.7.0 and earlier held such messages back in the outbox, and new messages
// must not overtake those.
type Mail struct {
	next  *Next
	count int32 // the number of the application's partitions
	held  *heldback.Queue
	log   *slog.Logger
}

// NewMail returns the Mail of an application with count partitions.
func NewMail(next *Next, count int32, held *heldback.Queue, log *slog.Logger) *Mail {
	return &Mail{next: next, count: count, held: held, log: log}
}

// AddRecord adds a message from a partition to the next transaction. If 0.7.0 or earlier has left messages in the partition's outbox, the
// message goes behind them, which keeps their order.
func (m *Mail) AddRecord(from int32, r *kgo.Record) {
	p := m.next.partitions.Get(from)
	if p == nil || !p.Outbox().Has(m.held.Name) {
		m.next.AddRecord(r)
		return
	}
	m.held.Put(p.ID(), p.Outbox(), SenderOf(r.Value), outbox.AppendRecord(nil, &kgo.Record{Key: r.Key, Value: r.Value, Headers: r.Headers}))
}

// SenderOf returns the id of the function that sent a message, or "" if no function sent it. The id keeps held-back messages in order across a rescale.
func SenderOf(envelope []byte) string {
	if e, err := protocol.ParseEnvelope(envelope); err == nil {
		if caller, _, err := protocol.ParseInvocation(e.Invocation); err == nil && caller != nil {
			return caller.ID
		}
	}
	return ""
}

// Waits reports whether messages are held back, so that no path may become local yet.
func (m *Mail) Waits() bool {
	for p := range m.next.partitions.All() {
		if p.Outbox() != nil && p.Outbox().Has(m.held.Name) {
			return true
		}
	}
	return false
}

// Release writes a message that was held back, in the transaction that removes its row. It does not parse the message, which a newer
// version may have written.
func (m *Mail) Release(row outbox.Result) {
	r, err := outbox.ParseRecord(row.Payload)
	if err != nil { // unexpected: the outbox target has already parsed the row
		m.log.Error("a message that was held back cannot be read", "id", row.ID, "error", err)
		return
	}
	r.Topic, r.Partition = m.held.Topic.Name, router.Partition(string(r.Key), m.count)
	m.next.AddRecord(r)
}
