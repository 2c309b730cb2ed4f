package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/benchmark/plot"
)

const (
	// distinctRestart is the scenario of new ids before and after a restart on many states.
	distinctRestart = "distinct-restart"
	// restartWithin is how many times the processor time from before the restart a new id may take afterwards.
	restartWithin = 1.2
	// oldEvery is the distance between the inputs after the restart that go to an old id. Their counts show that no state was lost or hidden.
	oldEvery = 1000
	// A system is idle if it uses at most idleCPU in the time idleFor.
	idleFor = time.Second
	idleCPU = 50 * time.Millisecond
)

// restartCosts are the processor times of three equal batches of new ids, in microseconds for each record.
type restartCosts struct {
	FillPerSecond float64 `json:"fillPerSecond"`
	Before        float64 `json:"beforeMicros"`
	// AtOnce is of the batch that waits when the process starts again. It includes the start, and the refill of the store's filters.
	AtOnce float64 `json:"atOnceMicros"`
	// Later is of the next batch, and shows what the restart costs for good.
	Later float64 `json:"laterMicros"`
}

func (c *restartCosts) ratio() float64 { return quotient(c.Later, c.Before) }

// quotient is 0 where the divisor is.
func quotient(a, b float64) float64 {
	if b == 0 {
		return 0
	}
	return a / b
}

// restartOnStates asks what a new id costs a system that has started on an old folder, as every worker in production has.
func restartOnStates(o options) scenario {
	batch := max(1, o.States/8) // Smaller batches would differ by whether a compaction falls into them.
	title := fmt.Sprintf("%s scattered states, then %s new ids before a restart on the same folder, and twice as many after it",
		plot.Thousands(o.States), plot.Thousands(batch))
	return scenario{distinctRestart, title, false, restartCostsView, func(ctx context.Context, l *lab, s system) (result, error) {
		s.sdk = ownGo // The official SDK would need five times as long for the states, and its requests would hide the cost of the store.
		res, err := measureRestartCosts(ctx, l, s, o.States, batch)
		if s.Remote {
			res.SDK = s.sdk
		}
		return res, err
	}}
}

// newRestartWorkload has the states and three batches. A few inputs of the two batches after the restart go to old ids.
func newRestartWorkload(states, batch int) *workload {
	w := newScattered(states + 3*batch)
	for old, seq := 0, states+batch; seq < len(w.ids); old, seq = old+1, seq+oldEvery {
		w.ids[seq], w.rank[seq] = w.ids[old], 2
	}
	return w
}

func measureRestartCosts(ctx context.Context, l *lab, s system, states, batch int) (res result, err error) {
	w := newRestartWorkload(states, batch)
	in := fmt.Sprintf("bench-in-%s-%d", distinctRestart, l.runs)
	if err := l.createTopic(ctx, in, partitions); err != nil {
		return res, err
	}
	r, err := l.newRun(ctx, s, job{scenario: distinctRestart, in: in, target: "bench/counter", work: w, partitions: partitions})
	if err != nil {
		return res, err
	}
	defer func() { err = errors.Join(err, r.end()) }()
	var parts []result
	from := 0
	for _, step := range []struct {
		inputs int
		start  bool
	}{{states, true}, {batch, false}, {batch, true}, {batch, false}} {
		part, err := r.workOff(ctx, from, from+step.inputs, step.start)
		if err != nil {
			return res, err
		}
		from, parts = from+step.inputs, append(parts, part)
		res.PeakRSSMiB, res.Others = max(res.PeakRSSMiB, part.PeakRSSMiB), max(res.Others, part.Others)
	}
	r.reader.finish()
	res.Restart = &restartCosts{FillPerSecond: float64(states) / parts[0].Seconds, Before: parts[1].CPUMicros, AtOnce: parts[2].CPUMicros, Later: parts[3].CPUMicros}
	res.Inputs, res.Workers, res.Problems = batch, 1, r.reader.problems()
	return res, nil
}

// workOff sends the inputs from..to, and gives what they cost until the system is idle again. So each batch pays for the compactions that it
// causes, and for no others. With start, the inputs wait for a new process, which follows the one that ran.
func (r *run) workOff(ctx context.Context, from, to int, start bool) (res result, err error) {
	if start && r.process != nil {
		r.process.stop()
		r.process = nil
	}
	before, err := r.ledger()
	if err != nil {
		return res, err
	}
	if err := r.work.produce(ctx, r.lab.client, r.in, from, to); err != nil {
		return res, err
	}
	if start {
		if err := r.start(); err != nil {
			return res, err
		}
	}
	if err := r.await(ctx, to, r.system.patience+time.Duration(to-from)*time.Millisecond/5); err != nil {
		return res, err
	}
	res.Seconds = time.Since(r.started).Seconds()
	after, err := r.idle(ctx)
	after.enter(&res, before, to-from, 0)
	return res, err
}

// idle waits until the system has ended its work in the background, and reads the books then.
func (r *run) idle(ctx context.Context) (ledger, error) {
	late := time.Now().Add(r.system.patience)
	last, err := r.ledger()
	for err == nil && time.Now().Before(late) {
		if err := rest(ctx, idleFor); err != nil {
			return last, err
		}
		used := last.process
		if last, err = r.ledger(); err == nil && last.process-used <= idleCPU {
			return last, nil
		}
	}
	if err == nil {
		err = fmt.Errorf("%s is still at work %v after its last output", r.system.Title, r.system.patience)
	}
	return last, err
}

var restartCostsView = view{
	"states/s\tCPU µs before\tat once, with start and refill\tof before\tlater\tof before\tstart and refill, CPU s\tMiB\tothers %",
	func(_ table, r *result) string {
		c := r.Restart
		if c == nil {
			return ""
		}
		return fmt.Sprintf("%.0f\t%.1f\t%.1f\t%s\t%.1f\t%s\t%.1f\t%.0f\t%.0f", c.FillPerSecond, c.Before, c.AtOnce, times(quotient(c.AtOnce, c.Before)),
			c.Later, times(c.ratio()), max(0, c.AtOnce-c.Later)*float64(r.Inputs)/1e6, r.PeakRSSMiB, r.Others*100)
	},
}

// restartGoals leave out what is paid once, because its share depends on the size of the batch alone. The table shows that cost.
func (t table) restartGoals(add func(scenario, name, unit string, want, got float64, atLeast bool)) {
	for _, name := range []string{"worker", inProcess} {
		if r := t.find(distinctRestart, name); r != nil {
			add(distinctRestart, "new ids after a restart and its refill, "+name+": processor time", "× before", restartWithin, r.Restart.ratio(), false)
		}
	}
}
