package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"time"
)

const (
	besideBacklog       = "beside-backlog"
	pythonBesideBacklog = pythonPrefix + besideBacklog
	quietPerSecond      = 200
	// The topics of the quiet function have the name of the run's egress topic, with these endings.
	quietIn, quietOut = "-quiet-in", "-quiet"
)

// besides ask how long a function with little work waits while a healthy one drains a backlog.
// Both share the worker's transactions, the endpoint and the server.
func besides(o options) []scenario {
	title := fmt.Sprintf("record in to committed record out at %d/s, while another function drains a backlog with many ids", quietPerSecond)
	return []scenario{
		{besideBacklog, title, true, besideView, func(ctx context.Context, l *lab, s system) (result, error) {
			s.command = func(r *run) (*exec.Cmd, error) {
				return r.worker("    - {topic: "+r.out+quietIn+", valueType: bench/record, targets: [bench/quiet]}\n", "")
			}
			records := (o.Records + 3) / 4
			j := job{scenario: besideBacklog, target: "bench/counter", work: newWorkload(records, records)}
			return l.onBacklog(ctx, s, j, func(r *run) (result, error) { return r.measureQuiet(ctx) })
		}},
		inPython(pythonBesideBacklog, "Python, "+title, "orders.py", besideView, func(ctx context.Context, l *lab, s system) (result, error) {
			j := orderCase{name: pythonBesideBacklog, target: "quiet", records: o.PythonRecords, ids: o.PythonRecords / 2}.job()
			return l.onBacklog(ctx, s, j, func(r *run) (result, error) { return r.measureQuiet(ctx) })
		}),
	}
}

// measureQuiet starts the system, and gives the latency of the quiet function's records that were
// due in the window of the drain.
func (r *run) measureQuiet(ctx context.Context) (res result, err error) {
	l := r.lab
	if err := errors.Join(l.createTopic(ctx, r.out+quietIn, partitions), l.createTopic(ctx, r.out+quietOut, partitions)); err != nil {
		return res, err
	}
	if err := r.start(); err != nil {
		return res, err
	}
	work := newWorkload(quietPerSecond*int(r.patience().Seconds()), 1000)
	quiet, err := startReader(l.uncounted, r.out+quietOut, work)
	if err != nil {
		return res, err
	}
	defer quiet.stop()
	paced := startLoad(ctx, l.client, r.out+quietIn, work, 0, quietPerSecond)
	res, err = r.measureDrain(ctx, r)
	if err := errors.Join(err, paced.stop()); err != nil {
		return res, err
	}
	r.reader = quiet // The reader of the drain has ended.
	if err := r.await(ctx, paced.sent(), startPatience); err != nil {
		return res, err
	}
	quiet.finish()
	quiet.check.expect(paced.sent())
	res.Problems = append(res.Problems, quiet.problems()...)
	dueAt := func(seconds float64) int {
		return paced.at(r.started.Add(time.Duration(seconds * float64(time.Second))))
	}
	during := quiet.latency[dueAt(res.Window.After):dueAt(res.Window.After+res.Window.Seconds)]
	if len(during) == 0 {
		return res, errors.New("the backlog was over before a latency could be measured: give it more records")
	}
	res.Window.Drift = latencyDrift(during)
	res.Latency, res.Backlog, res.PerSecond = newSpread(during), res.PerSecond, 0
	return res, nil
}

var besideView = view{"backlog's records/s\t" + latencyView.head, func(t table, r *result) string {
	return fmt.Sprintf("%.0f\t%s", r.Backlog, latencyView.line(t, r))
}}
