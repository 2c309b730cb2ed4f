package destinations

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/statefun-kafka/statefun-kafka/egress"
	"github.com/statefun-kafka/statefun-kafka/internal/backoff/retried"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/calls"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/deadletter"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/heldback"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/httpout"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/lifecycle"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/outbox"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/partitions"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/txn"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// Config connects the outbox to the rest of the worker. All fields must be set.
type Config struct {
	Application string
	Module      *module.Module // the first one: a reload changes neither destinations nor their limits
	List        List
	HTTP        *HTTP
	HeldBack    *heldback.Set
	Reserved    []string // the topics that no function may write to
	// Own describes the application's cluster, which an egress may reach under another address.
	Own func() outbox.OwnCluster
	// GuardSink stands before the program's code, which may kill the process.
	GuardSink func(partition int32, id protocol.TypeName, t outbox.Target) outbox.Target

	State       *lifecycle.State
	Partitions  *partitions.View
	Next        *txn.Next
	Mail        *txn.Mail
	DeadLetters *txn.DeadLetters

	Retries retried.Reporter
	Metrics *outbox.Metrics
	Log     *slog.Logger
}

// connector has the callbacks of the outbox. They run on the loop, except for openEgress.
type connector struct {
	Config
	outbox *outbox.Partitions
}

// NewOutbox returns the outboxes of this worker's partitions. They deliver to the egresses and sinks
// of the module, and keep records that the application's own topics refuse.
func NewOutbox(config Config) *outbox.Partitions {
	c := &connector{Config: config}
	destinations := map[string]outbox.Destination{}
	for _, d := range c.List {
		if d.egress == nil {
			destinations[d.sink.ID.String()] = outbox.Destination{
				Open:    func() (outbox.Target, error) { return d.target, nil },
				ForLane: func(partition int32, t outbox.Target) outbox.Target { return c.GuardSink(partition, d.sink.ID, t) },
				Shown:   true, Retries: c.Retries,
			}
			continue
		}
		destinations[d.egress.ID.String()] = outbox.Destination{
			Retries: c.Retries,
			Open:    func() (outbox.Target, error) { return c.openEgress(d.egress, d.settings) },
			Cluster: d.settings.String(), Shown: d.egress.OtherCluster != nil,
		}
	}
	for name, service := range c.HTTP.all {
		destinations[name] = outbox.Destination{NewDeliverer: service.NewDeliverer, Shown: true}
	}
	keep := func(queue *heldback.Queue, release func(outbox.Result)) {
		destinations[queue.Name] = outbox.Destination{
			Open:  func() (outbox.Target, error) { return queue, nil },
			Taken: func(_ int32, r outbox.Result) { release(r) },
		}
	}
	keep(c.HeldBack.Mail, c.Mail.Release)
	for _, queue := range []*heldback.Queue{c.HeldBack.Keyed, c.HeldBack.Keyless} {
		keep(queue, func(r outbox.Result) { c.DeadLetters.Release(queue, r) })
	}
	limits := c.Module.Application.Limits
	c.outbox = outbox.New(outbox.Needs{
		Application: c.Application, Destinations: destinations, MostRows: limits.OutboxRows, MostBytes: limits.OutboxBytes,
		Post: c.State.Post, Spawn: c.State.Spawn, Refused: c.refusedForGood, Reply: c.reply, Failed: c.State.Fail, Metrics: c.Metrics,
		MarkOf: httpout.MarkOfRow, Write: c.Next.AddRecord, Log: c.Log,
	})
	return c.outbox
}

// openEgress opens the producer of an egress for rows of the outbox. An egress that turns out to lead
// to the application's cluster, with the same login, writes in the transaction instead.
func (c *connector) openEgress(e *module.Egress, settings kafka.Settings) (outbox.Target, error) {
	catalog := egress.NewCatalog(egress.Options{})
	catalog.Reserve(c.Reserved...) // another address may lead to the application's own cluster
	batches := outbox.NewBatches(egress.TermsOf(e.Properties))
	client, err := settings.Open(outbox.ProducerOptions(batches)...)
	if err != nil {
		return nil, fmt.Errorf("egress %s: %w", e.ID, err)
	}
	learn := calls.NewTopics(cluster.New(client), catalog, false).Learn
	spawn := func(work func(context.Context)) { c.State.Spawn(func() { work(c.State.Context()) }) }
	target := outbox.NewKafka(client, catalog, batches, learn, spawn)
	if _, login := kafka.ClientProperties(c.Module); e.OtherCluster == nil || outbox.SameLogin(e.Properties, login) {
		own := c.Own()
		own.Log = c.Log.With("egress", e.ID.String())
		target.CompareWith(own)
	}
	return target, nil
}

// refusedForGood dead-letters a record that its target will never accept, in the transaction that removes the record's row.
func (c *connector) refusedForGood(partition int32, target string, r outbox.Result) {
	cluster, what := c.outbox.Destinations[target].Cluster, "another cluster refuses a record for good"
	switch {
	case c.HTTP.all[target] != nil: // This need not be a refusal: the request may have had no answer, or an operator has ended it.
		what = "an HTTP request of a function has failed for good"
	case cluster == "":
		what = "a sink refuses a record for good"
	}
	c.Log.Error(what+": it goes to the dead-letter topic", "egress", target, "reason", r.Refusal.Reason, "id", r.ID, "error", r.Refusal.Error())
	c.DeadLetters.AddRecord(partition, c.DeadLetters.OfRow(deadletter.Target{Name: target, Cluster: cluster}, r))
}

// reply delivers a service's answer to the address that sent the request. The request's row is in that address's partition.
func (c *connector) reply(partition int32, e protocol.Envelope) {
	c.Partitions.Get(partition).Task().Deliver(e, c.State.Now().UnixMilli())
	c.Next.CountReply(c.State.Now())
}
