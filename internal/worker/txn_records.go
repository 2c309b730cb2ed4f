package worker

import (
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/deadletter"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/heldback"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/outbox"
	"github.com/statefun-kafka/statefun-kafka/router"
)

// This file adds mailbox records and dead letters to the next transaction, or holds them back in the outbox.

// mail writes the records of the mailbox topic: messages whose receiver may be on another worker. Only the loop adds records.
type mail struct {
	next       *nextTransaction
	partitions partitions
	count      int32 // the number of the application's partitions
	held       *heldback.Queue
	log        *slog.Logger
}

// addRecord adds a message from a partition to the next transaction. If an older worker has left messages in the partition's outbox, the
// message goes behind them, which keeps their order.
func (m *mail) addRecord(from int32, r *kgo.Record) {
	p := m.partitions[from]
	if p == nil || !p.outbox.Has(m.held.Name) {
		m.next.addRecord(r)
		return
	}
	m.held.Put(p.id, p.outbox, senderOf(r.Value), outbox.AppendRecord(nil, &kgo.Record{Key: r.Key, Value: r.Value, Headers: r.Headers}))
}

// senderOf returns the id of the function that sent a message, or "" if no function sent it. The id keeps held-back messages in order across a rescale.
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

// release writes a message that was held back, in the transaction that removes its row. It does not parse the message, which a newer
// version may have written.
func (m *mail) release(row outbox.Result) {
	r, err := outbox.ParseRecord(row.Payload)
	if err != nil { // unexpected: the outbox target has already parsed the row
		m.log.Error("a message that was held back cannot be read", "id", row.ID, "error", err)
		return
	}
	r.Topic, r.Partition = m.held.Topic.Name, router.Partition(string(r.Key), m.count)
	m.next.addRecord(r)
}

// deadLetters writes the records of the dead-letter topic. Only the loop adds records.
type deadLetters struct {
	*deadletter.Topic
	next       *nextTransaction
	partitions partitions
	written    prometheus.Counter
	metrics    *metrics
	log        *slog.Logger
	held       *heldback.Set
}

func (w *runningWorker) newDeadLetters() deadLetters {
	t, _ := w.plan.Topic(topics.RoleDeadLetter)
	d := deadLetters{
		next: &w.next, partitions: w.partitions, written: w.metrics.deadLetters, metrics: w.metrics, log: w.log, held: w.held,
		Topic: &deadletter.Topic{Name: t.Name, Application: w.config.ApplicationID, Limits: w.recordSize, Log: w.log},
	}
	d.Partitions.Store(t.Partitions)
	return d
}

// addMessage is addRecord for the dead letter of a message, and also counts the dead letter for its function.
func (d *deadLetters) addMessage(partition int32, function protocol.TypeName, r *kgo.Record) {
	d.metrics.function(function).deadLetters.Inc()
	d.addRecord(partition, r)
}

// addRecord adds a partition's dead letter to the next transaction. The dead letter is held back in the outbox while the topic refuses records.
func (d *deadLetters) addRecord(partition int32, r *kgo.Record) {
	queue := d.held.Keyed
	if r.Key == nil {
		queue = d.held.Keyless
	}
	if !queue.Holds() {
		d.write(r)
		return
	}
	queue.Put(partition, d.partitions[partition].outbox, string(r.Key), d.Hold(r))
}

// release writes a record that was held back, in the transaction that removes its row.
func (d *deadLetters) release(queue *heldback.Queue, row outbox.Result) {
	r, err := d.Held(row.Payload)
	if err != nil { // unexpected: the outbox target has already parsed the row
		d.log.Error("a dead letter that was held back cannot be read", "id", row.ID, "error", err)
		return
	}
	if n := queue.Partitions(); n > 0 {
		d.Partitions.Store(n)
	}
	d.write(r)
}

func (d *deadLetters) write(r *kgo.Record) {
	r.Partition = d.Partition(r.Key, uint32(d.next.cuts))
	d.next.addRecord(r)
	d.next.letters = append(d.next.letters, r)
	d.written.Inc()
}
