package worker

import (
	"errors"
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/calls"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/deadletter"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/heldback"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/outbox"
	"github.com/statefun-kafka/statefun-kafka/invoker"
	"github.com/statefun-kafka/statefun-kafka/router"
)

// mail are the records of the mailbox topic: messages that another worker may have to get. Only the loop adds some.
type mail struct {
	next       *nextTransaction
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
		m.next.addRecord(r)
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
	m.next.addRecord(r)
}

// errSkipped is why a message is in the dead-letter topic that an operator has skipped.
var errSkipped = errors.New("skipped by an operator")

// deadLetters are the records of the dead-letter topic. Only the loop adds some.
type deadLetters struct {
	*deadletter.Topic
	next       *nextTransaction
	partitions partitions // of the worker
	written    prometheus.Counter
	metrics    *metrics
	log        *slog.Logger
	held       *heldback.Set
}

// newDeadLetters finds the dead-letter topic.
func (w *runningWorker) newDeadLetters() deadLetters {
	t, _ := w.plan.Topic(topics.RoleDeadLetter)
	d := deadLetters{
		next: &w.next, partitions: w.partitions, written: w.metrics.deadLetters, metrics: w.metrics, log: w.log, held: w.held,
		Topic: &deadletter.Topic{Name: t.Name, Application: w.config.ApplicationID, Limits: w.recordSize, Log: w.log},
	}
	d.Partitions.Store(t.Partitions)
	return d
}

// addMessage adds the dead letter of a message of a partition.
func (d *deadLetters) addMessage(partition int32, function protocol.TypeName, r *kgo.Record) {
	d.metrics.function(function).deadLetters.Inc()
	d.addRecord(partition, r)
}

// addRecord adds a record that ends something of a partition to the next transaction: for the topic, or for the outbox while the topic
// refuses it.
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
	if err != nil { // which the target has read
		d.log.Error("a dead letter that was held back cannot be read", "id", row.ID, "error", err)
		return
	}
	if n := queue.Partitions(); n > 0 {
		d.Partitions.Store(n)
	}
	d.write(r)
}

// write adds a record to the next transaction.
func (d *deadLetters) write(r *kgo.Record) {
	r.Partition = d.Partition(r.Key, uint32(d.next.cuts))
	d.next.addRecord(r)
	d.next.letters = append(d.next.letters, r)
	d.written.Inc()
}

// reason classes a failure for the header of a dead-letter record; docs/guarantees.md lists what there is.
func reason(err error) string {
	var call *invoker.Error
	var retyped *task.Retyped
	switch {
	case errors.Is(err, calls.ErrRefused):
		return "refused"
	case errors.As(err, &retyped):
		return "state-type"
	case errors.Is(err, errSkipped):
		return "skipped"
	case errors.Is(err, errOverflow):
		return "overflow"
	case isTooLarge(err):
		return "request-too-large"
	case errors.As(err, &call):
		return call.Kind
	}
	return "other"
}
