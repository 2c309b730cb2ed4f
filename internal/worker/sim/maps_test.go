package sim

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/lab"
	"github.com/statefun-kafka/statefun-kafka/test/harness/mapops"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wire"
)

// simMaps are the random operations on the maps of a world.
type simMaps struct {
	*mapops.Load
	s         *sim
	functions *statefun.Handler
	calls     atomic.Int64
}

var simMapsModule = `---
kind: io.statefun.endpoints.v2/http
spec: {functions: mapops/*, urlPathTemplate: http://localhost:1/}
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: mapops/in
  address: localhost:1
  consumerGroupId: app
  startupPosition: {type: earliest}
  topics:
` + mapops.ModuleTopic("")

func newSimMaps(s *sim) *simMaps {
	functions, err := statefun.NewHandler(mapops.Functions("test/out", "")...)
	if err != nil {
		s.t.Fatal(err)
	}
	return &simMaps{Load: mapops.NewLoad("", simPartitions, s.seed), s: s, functions: functions}
}

// beside adds the functions to the others of a process. In every third process they read directly,
// as embedded functions do. In the rest they ask for entries, as remote functions do.
func (m *simMaps) beside(others protocol.Function) protocol.Function {
	own := statefun.InProcess(m.functions)
	if (m.s.seed+uint64(m.s.starts))%3 != 0 {
		own = wire.InProcess(func(ctx context.Context, _ protocol.TypeName, request []byte) ([]byte, error) {
			return m.functions.Invoke(ctx, request)
		})
	}
	return func(ctx context.Context, r *protocol.Request, a *protocol.Answer) error {
		if r.Target.Type.Namespace != mapops.Namespace {
			return others(ctx, r, a)
		}
		switch n := m.calls.Add(1); {
		case n%97 == 0:
			return lab.ErrFlaky
		case n%7 == 0:
			time.Sleep(15 * time.Millisecond) // so that commits, faults and the sweep fall into a call
		}
		return own(ctx, r, a)
	}
}

func (m *simMaps) produce(records []*kgo.Record) {
	if err := m.s.producer().ProduceSync(context.Background(), records...).FirstErr(); err != nil {
		m.s.t.Fatal(err)
	}
}

func (m *simMaps) report(truth map[lab.RowKey][]byte) mapops.Report {
	rows := map[string][]byte{}
	for key, value := range truth {
		rows[key.Key] = value
	}
	return m.Check(rows)
}

// awaitSweep waits for the deletions that follow the last call. They have no output that settle could
// wait for, and check reports the rows that stay.
func (m *simMaps) awaitSweep() {
	wait.Every(time.Second, 2*wait.Patience, func() bool {
		m.s.tend()
		return m.s.t.Failed() || m.report(m.s.FoldChangelog(m.s.admin)).Unswept == 0
	})
}

func (m *simMaps) check(truth map[lab.RowKey][]byte) {
	s := m.s
	s.EachRecord(s.admin, mapops.Results, m.Add)
	report := m.report(truth)
	for _, finding := range report.Wrong {
		s.t.Errorf("%s", finding)
	}
	if report.Unswept > 0 && !s.t.Failed() {
		s.t.Errorf("the sweep has left %d rows of maps", report.Unswept)
	}
	s.tally["maps: operations compared with a sorted map"] = report.Operations
	s.tally["maps: entries compared in the changelog"] = report.Entries
}
