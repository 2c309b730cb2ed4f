package worker

import (
	"context"
	"errors"
	"fmt"

	"github.com/statefun-kafka/statefun-kafka/egress"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/calls"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/deadletter"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/heldback"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/outbox"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// destination is an egress or a sink of the module, as New has checked it.
type destination struct {
	egress   *module.Egress // nil: a sink
	settings kafka.Settings // of the egress' cluster
	sink     *module.Sink
	target   outbox.Target // of the sink
}

// findDestinations checks the egresses and the sinks of the module. No connection is opened.
func (w *Worker) findDestinations() (all []destination, err error) {
	m := w.given.Module
	for i := range m.Egresses {
		e := &m.Egresses[i]
		settings := w.clients.producing // an egress that came back to this cluster may have rows of before
		if e.OtherCluster != nil {
			if settings, err = kafka.ForEgress(e); err != nil {
				return nil, fmt.Errorf("egress %s: %w", e.ID, err)
			}
			settings = settings.LogIn(w.given.renews(kafka.LoginOfEgress(m, e), e.ID.String())).With(w.clients.options...)
			w.log.Info("egress writes to another cluster: at least once, after the commit",
				"egress", e.ID.String(), "brokers", e.OtherCluster, "id_header", outbox.HeaderID)
		}
		all = append(all, destination{egress: e, settings: settings})
	}
	var problems []error
	declared := map[protocol.TypeName]bool{}
	for i := range m.Sinks {
		s := &m.Sinks[i]
		target := w.given.Sinks[s.ID]
		if target == nil {
			problems = append(problems,
				fmt.Errorf("%s:%d: sink %s: the worker was given nothing to deliver to: set Config.Sinks", s.Position.File, s.Position.Line, s.ID))
		}
		declared[s.ID] = true
		all = append(all, destination{sink: s, target: target})
	}
	for id := range w.given.Sinks {
		if !declared[id] {
			problems = append(problems, fmt.Errorf("sink %s of Config.Sinks is not in the module: functions could send nothing there", id))
		}
	}
	return all, errors.Join(problems...)
}

// newOutbox returns the outboxes of this worker's partitions. They deliver to the egresses and sinks of the module, and keep records that
// the application's own topics refuse.
func (w *runningWorker) newOutbox() *outbox.Partitions {
	destinations := map[string]outbox.Destination{}
	for _, d := range w.destinations {
		if d.egress == nil {
			destinations[d.sink.ID.String()] = outbox.Destination{Open: func() (outbox.Target, error) { return d.target, nil }, Shown: true}
			continue
		}
		destinations[d.egress.ID.String()] = outbox.Destination{
			Open:    func() (outbox.Target, error) { return w.openEgress(d.egress, d.settings) },
			Cluster: d.settings.String(), Shown: d.egress.OtherCluster != nil,
		}
	}
	for name, service := range w.services.all {
		destinations[name] = outbox.Destination{Carry: service.Carry, Shown: true}
	}
	keep := func(queue *heldback.Queue, release func(outbox.Result)) {
		destinations[queue.Name] = outbox.Destination{
			Open:  func() (outbox.Target, error) { return queue, nil },
			Taken: func(_ int32, r outbox.Result) { release(r) },
		}
	}
	keep(w.held.Mail, w.mail.release)
	for _, queue := range []*heldback.Queue{w.held.Keyed, w.held.Keyless} {
		keep(queue, func(r outbox.Result) { w.deadLetters.release(queue, r) })
	}
	limits := w.Module.Application.Limits
	return outbox.New(outbox.Needs{
		Application: w.ApplicationID, Destinations: destinations, MostRows: limits.OutboxRows, MostBytes: limits.OutboxBytes,
		Post: w.background.post, Spawn: w.background.run, Refused: w.refusedForGood, Reply: w.reply, Failed: w.end.fail, Metrics: w.metrics.outbox,
		Log: w.log,
	})
}

// openEgress opens the producer of an egress for rows of the outbox.
func (w *runningWorker) openEgress(e *module.Egress, settings kafka.Settings) (outbox.Target, error) {
	catalog := egress.NewCatalog(egress.Options{})
	catalog.Reserve(reserved(w.plan)...) // another address may lead to the application's own cluster
	batches := outbox.NewBatches(egress.TermsOf(e.Properties))
	client, err := settings.Open(outbox.ProducerOptions(batches)...)
	if err != nil {
		return nil, fmt.Errorf("egress %s: %w", e.ID, err)
	}
	learn := calls.NewTopics(cluster.New(client), catalog, false).Learn
	spawn := func(work func(context.Context)) { w.background.run(func() { work(w.background.ctx) }) }
	return outbox.NewKafka(client, catalog, batches, learn, spawn), nil
}

// refusedForGood writes what a target will never take to the dead-letter topic, in the transaction that removes its row.
func (w *runningWorker) refusedForGood(partition int32, target string, r outbox.Result) {
	cluster, what := w.outbox.Destinations[target].Cluster, "another cluster refuses a record for good"
	switch {
	case w.services.all[target] != nil: // it may as well have had no answer, or an operator has ended it
		what = "an HTTP request of a function has failed for good"
	case cluster == "":
		what = "a sink refuses a record for good"
	}
	w.log.Error(what+": it goes to the dead-letter topic", "egress", target, "reason", r.Refusal.Reason, "id", r.ID, "error", r.Refusal.Error())
	w.deadLetters.addRecord(partition, w.deadLetters.OfRow(deadletter.Target{Name: target, Cluster: cluster}, r))
}
