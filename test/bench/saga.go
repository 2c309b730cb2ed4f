package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/bench/record"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
)

const (
	sagaByHand     = "saga-hand"
	sagaAsWorkflow = "saga-workflow"
	sagaReplay     = "saga-replay"
	// firstOrders are finished before the clock starts, so that no system's start-up counts.
	firstOrders = 200
	// inStock is how many there are of each article in examples/order-python. As many orders ask for it, so no result depends on their order.
	inStock = 5
	// declinedEach says how many orders there are for each one whose card is declined, and whose reservation is undone.
	declinedEach = 10
)

// sagas ask what a workflow costs, compared with the same saga as a plain function.
func sagas(o options) []scenario {
	saga := func(name, title, app string) scenario {
		return scenario{name, "a burst of orders through the saga of examples/order-python, " + title, false, sagaView,
			func(ctx context.Context, l *lab, s system) (result, error) {
				return l.saga(ctx, s, name, app, o.Orders)
			}}
	}
	return []scenario{
		saga(sagaByHand, "written by hand", "hand"),
		saga(sagaAsWorkflow, "as a workflow", "workflow"),
		{sagaReplay, "processor time in the Python SDK alone, for a journal of 100 finished steps and for one order", false, replayView,
			func(ctx context.Context, _ *lab, _ system) (result, error) { return measureReplay(ctx, ".", 500) }},
	}
}

// newOrders is a workload of n orders, each with an id of its own.
func newOrders(n int) *workload {
	w := newWorkload(n, n)
	w.value = func(seq uint64) ([]byte, error) {
		cents, _ := priceOf(seq)
		return fmt.Appendf(nil, `{"article":"a-%d","cents":%d}`, seq/inStock, cents), nil
	}
	w.parse = func(key, value []byte) (record.Parsed, error) {
		seq, err := strconv.ParseUint(strings.TrimPrefix(string(key), "id-"), 10, 32)
		if _, want := priceOf(seq); err != nil || string(value) != want {
			return record.Parsed{}, fmt.Errorf("order %q has the result %q, want %q", key, value, want)
		}
		return record.Parsed{Count: 1, Seq: seq}, nil
	}
	return w
}

// priceOf is the price of an order, and the result that it must have.
func priceOf(seq uint64) (cents int, outcome string) {
	if seq%declinedEach == 0 {
		return 20_000, "refused"
	}
	return 500, "paid"
}

// sagaProgram is the command of a script in test/bench/saga. root is the top folder of the repository.
func sagaProgram(ctx context.Context, root, script, argument string) ([]string, error) {
	python, err := sdks.PythonTools(ctx)
	return []string{"env", "PYTHONPATH=" + filepath.Join(root, "python", "src"), python, filepath.Join(root, "test", "bench", "saga", script), argument}, err
}

// saga times orders from the first one's send to the last one's result. The rate between the first and the last result would flatter a system that
// takes the first step of all orders before it finishes one.
func (l *lab) saga(ctx context.Context, s system, name, app string, orders int) (res result, err error) {
	if most, bounded := s.most[sagaAsWorkflow]; bounded {
		orders = min(orders, most)
	}
	if s.Peer == "" { // as in the module that the SDK generates
		s.command = func(r *run) (*exec.Cmd, error) { return r.worker("  forwardHeaders: true\n  valueFormat: json\n", "") }
	}
	j := job{scenario: name, in: fmt.Sprintf("bench-in-%s-%d", name, l.runs), target: "shop/order", work: newOrders(firstOrders + orders), partitions: partitions,
		renamed: []string{"bench/*", "shop/*", "bench/record", "shop/Place", "bench/out", "shop/kafka"}}
	if j.program, err = sagaProgram(ctx, ".", "sagas.py", app); err != nil {
		return result{Missing: err.Error()}, ctx.Err()
	}
	if err := l.createTopic(ctx, j.in, partitions); err != nil {
		return res, err
	}
	r, err := l.newRun(ctx, s, j)
	if err != nil {
		return res, err
	}
	defer func() { err = errors.Join(err, r.end()) }()
	if err := errors.Join(j.work.produce(ctx, l.client, j.in, 0, firstOrders), r.start()); err != nil {
		return res, err
	}
	if err := r.await(ctx, firstOrders, startPatience); err != nil {
		return res, err
	}
	before, err := r.ledger()
	if err != nil {
		return res, err
	}
	began := time.Now()
	if err := j.work.produce(ctx, l.client, j.in, firstOrders, firstOrders+orders); err != nil {
		return res, err
	}
	if err := r.await(ctx, firstOrders+orders, s.patience); err != nil {
		return res, err
	}
	after, err := r.ledger()
	if err != nil {
		return res, err
	}
	r.reader.finish()
	took := r.reader.last().Sub(began).Seconds()
	res = result{Inputs: orders, SDK: "Python", Seconds: took, PerSecond: float64(orders) / took, Problems: r.reader.problems()}
	after.enter(&res, before, orders, 0)
	return res, nil
}

// replayCosts is what test/bench/saga/cost.py prints, in microseconds.
type replayCosts struct {
	Replay          float64 `json:"replay"`
	Call            float64 `json:"call"`
	OrderByHand     float64 `json:"orderByHand"`
	OrderAsWorkflow float64 `json:"orderAsWorkflow"`
}

func measureReplay(ctx context.Context, root string, rounds int) (result, error) {
	program, err := sagaProgram(ctx, root, "cost.py", strconv.Itoa(rounds))
	if err != nil {
		return result{Missing: err.Error()}, ctx.Err()
	}
	res := result{Inputs: rounds, SDK: "Python"}
	out, err := exec.CommandContext(ctx, program[0], program[1:]...).CombinedOutput()
	if err == nil {
		err = json.Unmarshal(out, &res.Replay)
	}
	if err != nil {
		return res, fmt.Errorf("run cost.py: %w\n%s", err, out)
	}
	return res, nil
}

func (t table) sagaGoals(add func(scenario, name, unit string, want, got float64, atLeast bool)) {
	if hand, workflow := t.find(sagaByHand, "worker"), t.find(sagaAsWorkflow, "worker"); hand != nil && workflow != nil {
		scenario := sagaAsWorkflow
		if t.busy(sagaByHand) { // a slow saga by hand would flatter the workflow
			scenario = sagaByHand
		}
		add(scenario, "saga as a workflow: orders/s", "× by hand", 0.5, workflow.PerSecond/hand.PerSecond, true)
	}
	if r := t.find(sagaReplay, "worker"); r != nil {
		add(sagaReplay, "replay of 100 steps", "ms", 1, r.Replay.Replay/1000, false)
	}
}

var sagaView = view{"orders\torders/s\tseconds\tCPU µs\tfunction µs\tbroker µs\tMiB\tbusy %\tothers %", func(_ table, r *result) string {
	if r.PerSecond == 0 {
		return ""
	}
	return fmt.Sprintf("%d\t%.0f\t%.1f\t%.0f\t%.0f\t%.0f\t%.0f\t%.0f\t%.0f", r.Inputs, r.PerSecond, r.Seconds, r.CPUMicros, r.FunctionMicros,
		r.BrokerMicros, r.PeakRSSMiB, r.Busy*100, r.Others*100)
}}

var replayView = view{"replay µs\twhole call µs\torder by hand µs\torder as a workflow µs", func(_ table, r *result) string {
	if r.Replay == nil {
		return ""
	}
	return fmt.Sprintf("%.0f\t%.0f\t%.0f\t%.0f", r.Replay.Replay, r.Replay.Call, r.Replay.OrderByHand, r.Replay.OrderAsWorkflow)
}}
