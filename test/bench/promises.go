package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/benchmark/plot"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
)

// timersName is the scenario of delayed messages, whose functions are in the worker's process.
const timersName = "timers"

// promises are the scenarios of what the worker promises about time. Tests check only the causes, because a busy machine can exceed any time.
func promises(o options) []scenario {
	return []scenario{
		{"restart", fmt.Sprintf("kill -9 of a worker with %s addresses, and a start on its folder and on an empty one", plot.Thousands(o.Addresses)),
			true, restartView, func(ctx context.Context, l *lab, s system) (result, error) {
				return measureRestart(ctx, l, s, o.Addresses)
			}},
		{timersName, fmt.Sprintf("due to committed record out for %s delayed messages, while others are registered at full speed", plot.Thousands(o.Delayed)),
			false, latencyView, func(ctx context.Context, l *lab, s system) (result, error) {
				return measureTimers(ctx, l, s, o.Delayed)
			}},
		{"stop", "SIGTERM while a function hangs", true, stopView,
			func(ctx context.Context, l *lab, s system) (result, error) { return measureStop(ctx, l, s, false) }},
		{"stop-stalled", "SIGTERM while a commit waits for a broker that stands still", true, stopView,
			func(ctx context.Context, l *lab, s system) (result, error) { return measureStop(ctx, l, s, true) }},
	}
}

// promiseGoals hold the worker to its promises about time.
func (t table) promiseGoals(add func(scenario, name, unit string, want, got float64, atLeast bool)) {
	if r := t.find("restart", "worker"); r != nil {
		add("restart", "restart on its folder: first committed record", "s", 2, r.FirstOutput, false)
		add("restart", "restart on an empty folder: rows replayed", "thousand a second", 200, r.PerSecond/1000, true)
	}
	if r := t.find(timersName, inProcess); r != nil {
		add(timersName, "delayed messages: p99 of lateness", "s", 1, r.Latency.P99/1000, false)
	}
	for _, scenario := range []string{"hang", "states"} {
		if r := t.find(scenario, "worker"); r != nil && r.Pressure.During != nil {
			add(scenario, scenario+": longest wait of the others", "s", 3, r.Pressure.During.Max/1000, false)
		}
	}
	if r := t.find("stop", "worker"); r != nil { // it waits 8 s for the call that hangs
		add("stop", "stop: signal to exit", "s", 10, r.Seconds, false)
	}
	if r := t.find("stop-stalled", "worker"); r != nil {
		add("stop-stalled", "stop-stalled: signal to exit", "s", 8, r.Seconds, false)
	}
}

func measureRestart(ctx context.Context, l *lab, s system, addresses int) (res result, err error) {
	work := newFilled(addresses, 2) // one more input for each start, whose count shows that its state is there
	in := fmt.Sprintf("bench-in-restart-%d", l.runs)
	if err := l.createTopic(ctx, in, partitions); err != nil {
		return res, err
	}
	if err := work.produceAll(ctx, l.client, in, addresses); err != nil {
		return res, err
	}
	f, err := l.newFleet(ctx, s, job{scenario: "restart", in: in, target: "bench/counter", work: work},
		fleetPlan{workers: 1, partitions: partitions, batch: manyInputs})
	if err != nil {
		return res, err
	}
	defer func() { err = errors.Join(err, f.end()) }()
	patience := fleetPatience + time.Duration(addresses)*time.Millisecond
	if err := f.await(ctx, "the output of each address", f.reader.reached(addresses), patience); err != nil {
		return res, err
	}
	before, err := f.ledger()
	if err != nil {
		return res, err
	}
	res = result{Inputs: len(work.ids), Workers: 1}
	if res.FirstOutput, err = f.restart(ctx, addresses, false); err != nil {
		return res, err
	}
	if res.Seconds, err = f.restart(ctx, addresses+1, true); err != nil {
		return res, err
	}
	if res.PerSecond, err = f.replayRate(ctx, f.crew[0]); err != nil {
		return res, err
	}
	after, err := f.ledger()
	after.enter(&res, before, res.Inputs, 0)
	f.reader.finish()
	res.Problems = f.reader.problems()
	return res, err
}

// restart kills the only worker and sends the input with a number. It gives the seconds from the next start to the output.
func (f *fleet) restart(ctx context.Context, seq int, wipe bool) (seconds float64, err error) {
	w := f.crew[0]
	if err := f.halt(w, syscall.SIGKILL); err != nil {
		return 0, err
	}
	if wipe {
		if err := os.RemoveAll(w.dir); err != nil {
			return 0, fmt.Errorf("wipe the folder of %s: %w", w.name, err)
		}
	}
	if err := f.work.producePaced(ctx, f.lab.client, f.in, seq, seq+1, 1); err != nil {
		return 0, err
	}
	began := time.Now()
	if err := f.start(w); err != nil {
		return 0, err
	}
	err = f.await(ctx, "an output after the restart", f.reader.reached(seq+1), fleetPatience)
	return time.Since(began).Seconds(), err
}

// replayRate is how many rows a second the worker has replayed between the assignment of its partitions and their start.
func (f *fleet) replayRate(ctx context.Context, w *worker) (float64, error) {
	took, err := time.ParseDuration(process.Attribute(w.process.Await(ctx, `"msg":"partitions run"`), "took"))
	if err != nil {
		return 0, fmt.Errorf("read how long the partitions of %s took: %w", w.name, err)
	}
	if took > time.Second && w.process.Find(`"msg":"restoring"`) == "" {
		return 0, fmt.Errorf("the log of %s shows no progress of a replay that took %v", w.name, took)
	}
	_, text := f.get(ctx, w, "/metrics")
	rows, _ := metric(text, "statefun_worker_restored_rows_total")
	if rows == 0 {
		return 0, fmt.Errorf("the metrics of %s show no replayed rows", w.name)
	}
	return rows / took.Seconds(), nil
}

func measureTimers(ctx context.Context, l *lab, s system, messages int) (res result, err error) {
	work := newWorkload(messages, messages)
	in, err := l.backlog(ctx, timersName, work)
	if err != nil {
		return res, err
	}
	r, err := l.newRun(ctx, s, job{scenario: timersName, in: in, target: "bench/planner", work: work, partitions: partitions})
	if err != nil {
		return res, err
	}
	defer func() { err = errors.Join(err, r.end()) }()
	before, err := r.ledger()
	if err != nil {
		return res, err
	}
	if err := r.start(); err != nil {
		return res, err
	}
	if err := r.await(ctx, messages, s.patience); err != nil {
		return res, err
	}
	if res, err = r.costs(before, messages, 0); err != nil {
		return res, err
	}
	r.reader.finish()
	res.Problems, res.Latency = r.reader.problems(), newSpread(r.reader.latency)
	return res, nil
}

// stopBacklog is more than a worker processes before it is stopped.
const stopBacklog = 300_000

func measureStop(ctx context.Context, l *lab, s system, stalled bool) (res result, err error) {
	if stalled && l.cluster == nil {
		return result{Missing: "the broker is not the benchmark's own"}, nil
	}
	work, target := newWorkload(1, 1), "bench/hang"
	if stalled { // a backlog, so that there is something to commit
		work, target = newWorkload(stopBacklog, stopBacklog), "bench/counter"
	}
	in, err := l.backlog(ctx, fmt.Sprint("stop-", len(work.ids)), work)
	if err != nil {
		return res, err
	}
	w, err := l.newTroubledFleet(ctx, s, job{scenario: "stop", in: in, target: target, work: work}, 0, "", "")
	if err != nil {
		return res, err
	}
	defer func() { err = errors.Join(err, w.end()) }()
	err = w.until(ctx, "a call with an input", fleetPatience, func() (string, error) {
		if w.calls.Load() < 2 { // the first one only asks for the state
			return "there is none", nil
		}
		return "", nil
	})
	if err != nil {
		return res, err
	}
	before, err := w.ledger()
	if err != nil {
		return res, err
	}
	if err := rest(ctx, warmUp); err != nil { // a stop alone is too short to tell whether the machine is busy
		return res, err
	}
	if stalled {
		if err := l.eachBroker((*realkafka.Broker).Stall); err != nil {
			return res, err
		}
		defer func() { err = errors.Join(err, l.eachBroker((*realkafka.Broker).Resume)) }()
		if err := rest(ctx, 100*time.Millisecond); err != nil { // in which a commit begins
			return res, err
		}
	}
	stopping, signalled := w.crew[0], time.Now()
	if err := w.halt(stopping, syscall.SIGTERM); err != nil {
		return res, err
	}
	res = result{Inputs: 1, Workers: 1, Seconds: time.Since(signalled).Seconds()}
	if code := stopping.process.Code(); code != 0 {
		res.Problems = []string{fmt.Sprintf("exit code %d; the log ends with\n%s", code, stopping.process.tail())}
	}
	after, err := w.ledger()
	after.enter(&res, before, 1, 0)
	return res, err
}

var restartView = view{"on its folder s\ton an empty folder s\trows/s\tMiB\tothers %", func(_ table, r *result) string {
	if r.PerSecond == 0 {
		return ""
	}
	return fmt.Sprintf("%.2f\t%.2f\t%.0f\t%.0f\t%.0f", r.FirstOutput, r.Seconds, r.PerSecond, r.PeakRSSMiB, r.Others*100)
}}

var stopView = view{"seconds\tothers %", func(_ table, r *result) string {
	if r.Seconds == 0 {
		return ""
	}
	return fmt.Sprintf("%.2f\t%.0f", r.Seconds, r.Others*100)
}}
