package main

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/test/chaos/audit"
	"github.com/statefun-kafka/statefun-kafka/test/harness/mapops"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// The pauses between two bursts of commands on maps: during the load, and while only faults go on.
const burstPause, trickleBurstPause = 250 * time.Millisecond, time.Second

// mapLoad is the load of package mapops in a run. It sends nothing if the plan has no maps.
type mapLoad struct {
	*mapops.Load
	run *run
}

// endpoint is the module's document of the functions. The official Go SDK has no maps, so without
// Python the server of the deadlines has these functions too.
func (m *mapLoad) endpoint() string {
	r := m.run
	if r.options.Functions == functionsPython {
		return endpointDocument(mapops.Namespace, r.endpoint(), budget(r.plan.Workflows))
	}
	return endpointDocument(mapops.Namespace, r.deadlines.server.URL, callBudget)
}

// work sends commands until the load and the faults are over.
func (m *mapLoad) work(feeding, falling, ctx context.Context) {
	if !m.run.plan.Maps {
		return
	}
	for process.Pause(feeding, burstPause) {
		m.produce(ctx, m.Burst())
	}
	for process.Pause(falling, trickleBurstPause) {
		if !m.run.cluster.starting.Load() {
			m.produce(ctx, m.Burst())
		}
	}
}

func (m *mapLoad) produce(ctx context.Context, records []*kgo.Record) {
	for _, record := range records {
		m.run.cluster.client.Produce(ctx, record, func(_ *kgo.Record, err error) {
			if err != nil {
				m.run.fail(fmt.Errorf("produce a command on maps: %w", err))
			}
		})
	}
}

// finish upgrades the workers of the previous release, which must have kept all entries.
// Then it reads all maps, and reports whether each command has its results.
func (m *mapLoad) finish(ctx context.Context) bool {
	if !m.run.plan.Maps {
		return true
	}
	f := m.run.fleet
	f.each(func(s *slot) {
		if s.older && s.running() {
			f.stop(s)
			s.older = false
			f.start(s)
			f.awaitReady(ctx, s)
			m.run.note("%s is upgraded", s.name)
		}
	})
	m.produce(ctx, m.ReadAll())
	return m.awaitResults(ctx)
}

// awaitResults waits until each command has its results, and reports whether that has happened.
func (m *mapLoad) awaitResults(ctx context.Context) bool {
	r, began := m.run, time.Now()
	reader, err := newReader(r.cluster.addrs(), r.topic(mapops.Results))
	if err != nil {
		r.fail(err)
		return false
	}
	defer reader.Close()
	missing, done := wait.Poll(ctx, func() (int, bool) {
		look, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
		defer cancel()
		reader.PollFetches(look).EachRecord(m.Add)
		return m.Missing(), m.Missing() == 0
	})
	if done {
		r.note("all commands on maps have their results after %v", time.Since(began).Round(time.Millisecond))
	} else if ctx.Err() == nil {
		r.violate("hang", "no command on maps has ended for %v, and %d results are missing", hangLimit, missing)
		r.dumpWorkers()
	}
	return done
}

// check judges the results and the rows of an application that has stopped. A run does not wait for
// the sweep; the simulation does.
func (m *mapLoad) check(ctx context.Context, a audit.Application, rows map[string][]byte, f *figures) error {
	r := m.run
	if err := r.cluster.persist(ctx, func(ctx context.Context) error { return a.Read(ctx, r.topic(mapops.Results), m.Add) }); err != nil {
		return err
	}
	report := m.Check(rows)
	for _, finding := range report.Wrong {
		r.violate("map", "%s", finding)
	}
	r.note("%d rows of maps still wait for the sweep", report.Unswept)
	f.Operations, f.MapEntries = report.Operations, report.Entries
	return nil
}
