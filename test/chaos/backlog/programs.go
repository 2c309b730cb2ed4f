package main

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/programs"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// programsOfAKind is how many random programs share the application of a run.
const programsOfAKind = 50

// playPrograms makes a run for each of the four kinds of random programs.
func (o *options) playPrograms(ctx context.Context, t trial) error {
	for i := range uint64(4) {
		began, g := time.Now(), programs.NewGroup(o.seed+i, programsOfAKind)
		if err := o.newRun(t).playGroup(ctx, g); err != nil {
			return fmt.Errorf("%s: %w", t.name, err)
		}
		fmt.Printf("backlog in the order of time, %s, seed %d: good, %d random programs of the kind %s, %v\n",
			t.name, g[0].Seed, len(g), g[0].Kind, time.Since(began).Round(time.Second))
	}
	return nil
}

// playGroup lets the workers read a history. One is killed in it, and another hands its partitions over.
func (r *run) playGroup(ctx context.Context, g programs.Group) error {
	prefix := r.application + "-"
	handler, err := statefun.NewHandler(programs.Functions("backlog/out", prefix, g...)...)
	if err != nil {
		return err
	}
	functions := httptest.NewServer(handler)
	defer functions.Close()
	if err := r.connect(prefix+programs.ResultsTopic, kgo.TransactionalID(prefix+"history"), kgo.TransactionTimeout(2*wait.Patience)); err != nil {
		return err
	}
	defer r.client.Close()
	head, _, _ := strings.Cut(moduleText, "---\nkind: io.statefun.kafka.v1/ingress")
	if err := r.prepare(ctx, head+g.Module(prefix, "URL", "BROKERS", "APP"), functions.URL, programs.Topics(prefix)); err != nil {
		return err
	}
	defer func() { _ = r.each(kill) }()
	if err := r.startOnHistory(ctx, g.Input(prefix, time.Now().Add(-time.Hour), 0, g.Slots())); err != nil {
		return err
	}
	came := 0
	await := func(done func() bool) {
		wait.Poll(ctx, func() (int, bool) {
			came += r.read(ctx)
			return came, done()
		})
	}
	await(func() bool { return came > 5*len(g) })
	killed, stopped := r.workers[1], r.workers[2]
	r.workers[1], r.workers[2] = nil, nil
	if err := errors.Join(stopped.Stop(), kill(killed), r.startAll(ctx)); err != nil {
		return err
	}
	await(func() bool { return g.Audit(r.outputs) == nil })
	if err := r.finish(ctx); err != nil {
		return errors.Join(err, g.Audit(r.outputs))
	}
	return g.CheckAfterRestarts(r.outputs)
}

// startOnHistory keeps the records in an open transaction until all workers have had the time to get partitions.
func (r *run) startOnHistory(ctx context.Context, records []*kgo.Record) error {
	if err := errors.Join(r.client.BeginTransaction(), r.client.ProduceSync(ctx, records...).FirstErr(), r.startAll(ctx)); err != nil {
		return err
	}
	process.Pause(ctx, round)
	return r.client.EndTransaction(ctx, kgo.TryCommit)
}
