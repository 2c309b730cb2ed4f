package main

import (
	"context"
	_ "embed"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/benchmark/plot"
	"github.com/statefun-kafka/statefun-kafka/test/bench/servicetime"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
)

// waitingOptions are about functions that wait for somebody else, or compute, for each of their inputs.
type waitingOptions struct{ CellFor time.Duration }

func (o *waitingOptions) add() {
	flag.DurationVar(&o.CellFor, "cell-for", 20*time.Second, "how long each scenario waiting-* and distinct-python* has work for, at its best speed; it ends after three times that")
}

func (o *waitingOptions) check() error {
	if o.CellFor < time.Second {
		return errors.New("--cell-for must be at least 1s")
	}
	return nil
}

// cell is one kind of function under a backlog.
type cell struct {
	name, title string
	python      bool
	own         bool                // it is Python on this project's SDK, not on the official one
	each        int                 // records of an id, on average
	work        servicetime.Profile // ThenFrom is a share of the records here, in percent
	perSecond   int                 // records that can be expected at best: it decides how many there are
	waits       bool                // what takes time is the waiting, and not the processors of a small machine
}

// hashed takes a processor some 100 µs.
const hashed = 128

// cells are the matrix. The sizes of go-200ms and go-half are those of 200,000 and 20,000 records at 20 s and 40 s.
func cells() []cell {
	var (
		compute = servicetime.Profile{Hash: hashed}
		tenth   = servicetime.Profile{Wait: 1, Slow: 200, SlowEvery: 10}
		half    = servicetime.Profile{Slow: 2000, SlowEvery: 2}
		change  = servicetime.Profile{Wait: 100, Then: 1000, ThenFrom: 91}
	)
	wait := func(ms float64) servicetime.Profile { return servicetime.Profile{Wait: ms} }
	return []cell{
		{name: "go-compute", title: "computes", each: 10, work: compute, perSecond: 10_000},
		{name: "go-1ms", title: "1 ms an input", each: 10, work: wait(1), perSecond: 60_000},
		{name: "go-20ms", title: "20 ms an input", each: 1, work: wait(20), perSecond: 20_000},
		{name: "go-20ms-50", title: "20 ms an input", each: 50, work: wait(20), perSecond: 45_000},
		{name: "go-200ms", title: "200 ms an input", each: 4, work: wait(200), perSecond: 5000, waits: true},
		{name: "go-2s", title: "2 s an input", each: 1, work: wait(2000), perSecond: 500, waits: true},
		{name: "go-tenth", title: "200 ms for one input in ten, 1 ms for the others", each: 4, work: tenth, perSecond: 40_000},
		{name: "go-half", title: "2 s for half of the inputs, nothing for the others", each: 1, work: half, perSecond: 1000, waits: true},
		{name: "go-change", title: "100 ms an input, 1 s from half-time on", each: 4, work: change, perSecond: 5500, waits: true},
		{name: "python-compute", title: "computes", python: true, each: 10, work: compute, perSecond: 3000},
		{name: "python-1ms", title: "1 ms an input", python: true, each: 10, work: wait(1), perSecond: 5000},
		{name: "python-20ms", title: "20 ms an input", python: true, each: 1, work: wait(20), perSecond: 1200},
		{name: "python-20ms-50", title: "20 ms an input", python: true, each: 50, work: wait(20), perSecond: 6000},
		{name: "python-200ms", title: "200 ms an input", python: true, each: 4, work: wait(200), perSecond: 4000},
		{name: "python-2s", title: "2 s an input", python: true, each: 1, work: wait(2000), perSecond: 500, waits: true},
		{name: "python-tenth", title: "200 ms for one input in ten, 1 ms for the others", python: true, each: 4, work: tenth, perSecond: 4000},
		{name: "python-half", title: "2 s for half of the inputs, nothing for the others", python: true, each: 1, work: half, perSecond: 1000, waits: true},
	}
}

// waitings ask what a worker makes of functions that wait or compute for each input.
func waitings(o options) []scenario {
	var out []scenario
	for _, c := range cells() {
		sdk := "Go SDK"
		if c.python {
			sdk = "Python SDK, async"
		}
		records := c.records(o)
		title := fmt.Sprintf("%s, %s; %s records over %s ids", sdk, c.title, plot.Thousands(records), plot.Thousands(records/c.each))
		out = append(out, scenario{waitingPrefix + c.name, title, true, waitingView, func(ctx context.Context, l *lab, s system) (result, error) {
			return c.measure(ctx, l, s, o)
		}})
	}
	return out
}

const waitingPrefix = "waiting-"

// waitingNames are all of them, for the name of the family.
func waitingNames() string {
	var names []string
	for _, c := range cells() {
		names = append(names, waitingPrefix+c.name)
	}
	return strings.Join(names, ",")
}

func (c cell) records(o options) int {
	return max(c.each, int(o.CellFor.Seconds()*float64(c.perSecond))/c.each*c.each)
}

//go:embed function/official_sdk.py
var officialSDKSource []byte

//go:embed function/own_sdk.py
var ownSDKSource []byte

// sdk is the SDK of a function in Python. It is empty for one in Go, whose SDK the system decides.
func (c cell) sdk() string {
	switch {
	case c.own:
		return "own Python"
	case c.python:
		return "official Python"
	}
	return ""
}

// program is how the function of a cell is started; missing says why it cannot be. Both Python SDKs run on the machine's python3.
func (c cell) program(ctx context.Context, l *lab, s system) (program []string, missing string, err error) {
	if !c.python {
		return nil, "", nil
	}
	interpreter, source := sdks.Python, officialSDKSource
	if c.own {
		interpreter, source = sdks.PythonTools, ownSDKSource
	}
	python, err := interpreter(ctx)
	if err != nil {
		return nil, err.Error(), ctx.Err()
	}
	path := filepath.Join(l.dir, "function.py")
	if err := os.WriteFile(path, source, 0o644); err != nil {
		return nil, "", fmt.Errorf("write the Python function: %w", err)
	}
	if c.own {
		return []string{"env", l.pythonPath(s), python, path}, "", nil
	}
	return []string{python, path}, "", nil
}

func (c cell) measure(ctx context.Context, l *lab, s system, o options) (res result, err error) {
	program, missing, err := c.program(ctx, l, s)
	if err != nil || missing != "" {
		return result{Missing: missing}, err
	}
	records := c.records(o)
	work := newWorkload(records, records/c.each)
	profile := c.work
	profile.ThenFrom = profile.ThenFrom * uint64(records) / 100
	in, err := l.backlog(ctx, fmt.Sprintf("waiting-%d-%d", records, records/c.each), work)
	if err != nil {
		return res, err
	}
	f, err := l.newFleet(ctx, s, job{scenario: waitingPrefix + c.name, in: in, target: "bench/work", work: work, program: program,
		flags: []string{"--work", profile.String()}}, fleetPlan{partitions: partitions, batch: manyInputs})
	if err != nil {
		return res, err
	}
	before, err := f.ledger()
	if err != nil {
		return res, errors.Join(err, f.end())
	}
	if err := f.enlist(1); err != nil {
		return res, errors.Join(err, f.end())
	}
	monitor, err := startMonitor(ctx, f)
	if err != nil {
		return res, err
	}
	defer func() { err = errors.Join(err, monitor.end()) }()
	if err := monitor.awaitOutputs(ctx, records, 3*o.CellFor); err != nil {
		return res, err
	}
	after, err := f.ledger()
	if err != nil {
		return res, err
	}
	calls, invocations, err := f.meter()
	if err != nil {
		return res, err
	}
	res = monitor.finish(records)
	res.SDK = c.sdk()
	took, done := monitor.reader.last().Sub(monitor.began), monitor.reader.progress()
	after.enter(&res, before, done, 0)
	res.Workers, res.Seconds, res.PerSecond = 1, took.Seconds(), float64(done)/took.Seconds()
	res.PerCall = float64(invocations) / float64(max(1, calls))
	if best := possible(work, profile, allowedCalls); best > 0 {
		res.Ideal = float64(records) / best.Seconds()
	}
	return res, nil
}

// awaitOutputs waits for all outputs, but at most for limit. A system that has not finished by then has shown its speed.
func (o *monitoredFleet) awaitOutputs(ctx context.Context, records int, limit time.Duration) error {
	done, late := o.reader.reached(records), time.After(limit)
	return o.until(ctx, "outputs", limit+fleetPatience, func() (string, error) {
		select {
		case <-done:
			return "", nil
		case <-late:
			o.reader.endEarly()
			return "", nil
		default:
			return fmt.Sprintf("%d of %d outputs", o.reader.progress(), records), nil
		}
	})
}

var waitingView = view{"records/s\t1,024 calls could\tof that\tin flight mean/most\tinputs/call\tCPU µs\tMiB\tfunction's cores\tbusy %\tothers %", func(_ table, r *result) string {
	if r.PerSecond == 0 || r.Pressure == nil {
		return ""
	}
	possible, share := "–", "–"
	if r.Ideal > 0 {
		possible, share = fmt.Sprintf("%.0f", r.Ideal), fmt.Sprintf("%.0f %%", 100*r.PerSecond/r.Ideal)
	}
	flight := func(s moment) float64 { return s.InFlight }
	return fmt.Sprintf("%.0f\t%s\t%s\t%.0f/%.0f\t%.1f\t%.1f\t%.0f\t%.2f\t%.0f\t%.0f", r.PerSecond, possible, share, r.Pressure.mean(flight), r.Pressure.most(flight),
		r.PerCall, r.CPUMicros, r.PeakRSSMiB, r.FunctionMicros*r.PerSecond/1e6, r.Busy*100, r.Others*100)
}}

// mean is the mean of a figure over all samples.
func (p *pressure) mean(figure func(moment) float64) (sum float64) {
	for _, s := range p.Samples {
		sum += figure(s) / float64(len(p.Samples))
	}
	return sum
}

// waitingGoals hold functions that wait against what the calls allow, and the others against an earlier worker.
func (t table) waitingGoals(add func(scenario, name, unit string, want, got float64, atLeast bool)) {
	for _, c := range cells() {
		name := waitingPrefix + c.name
		r := t.find(name, "worker")
		if r == nil {
			continue
		}
		if c.waits && r.Ideal > 0 {
			add(name, name, "× 1,024 calls", 0.9, r.PerSecond/r.Ideal, true)
		} else if before := t.find(name, earlier); before != nil {
			add(name, name, "× earlier", 0.95, r.PerSecond/before.PerSecond, true)
		}
	}
}

// waitingGroups are the bars of all cells: the share of what the calls allow, or the speed where nothing waits.
func (r *report) waitingGroups() []plot.Group {
	var out []plot.Group
	for _, c := range cells() {
		g := plot.Group{Name: c.title + " (" + c.name + ")"}
		var ideal float64
		for _, row := range r.Results {
			if row.Scenario == waitingPrefix+c.name && row.ok() && row.PerSecond > 0 {
				g.Bars = append(g.Bars, plot.Bar{Label: row.Title, Color: color(row.System), Value: row.PerSecond})
				ideal = row.Ideal
			}
		}
		if len(g.Bars) == 0 {
			continue
		}
		if ideal > 0 && ideal < 100_000 { // beyond that no machine here comes near
			g.Bars = slices.Insert(g.Bars, 0, plot.Bar{Label: "1,024 calls could", Color: color(""), Value: ideal})
		}
		out = append(out, g)
	}
	return out
}
