package main

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// The scenarios about the lateness of timers when nothing is behind.
const (
	timersAligned  = "timers-aligned"
	timersCrossing = "timers-crossing"
)

// remindersPerSecond leaves the workers idle most of the time.
const remindersPerSecond = 200

// punctuality asks what it costs timers that they wait for earlier records. Each record sets a timer. The last timers are due when the topic has
// fallen silent, and they are enough to show in the 99th percentile.
func punctuality(o options) []scenario {
	one := func(name, title string, workers, topicPartitions int) scenario {
		title = fmt.Sprintf("due to committed record out for %d timers a second; %s", remindersPerSecond, title)
		return scenario{name, title, true, latencyView, func(ctx context.Context, l *lab, s system) (result, error) {
			return measureReminders(ctx, l, s, name, workers, topicPartitions, o.LatencyFor)
		}}
	}
	return []scenario{
		one(timersAligned, "one worker, a co-partitioned topic", 1, partitions),
		one(timersCrossing, "two workers, records cross partitions", 2, partitions-1),
	}
}

func measureReminders(ctx context.Context, l *lab, s system, name string, workers, topicPartitions int, length time.Duration) (res result, err error) {
	inputs := int(remindersPerSecond * (warmUp + length).Seconds())
	work := newWorkload(inputs, inputs)
	in := fmt.Sprintf("bench-in-%s-%d", name, l.runs)
	if err := l.createTopic(ctx, in, topicPartitions); err != nil {
		return res, err
	}
	f, err := l.newFleet(ctx, s, job{scenario: name, in: in, target: "bench/reminder", work: work},
		fleetPlan{workers: workers, partitions: partitions, batch: manyInputs})
	if err != nil {
		return res, err
	}
	defer func() { err = errors.Join(err, f.end()) }()
	if err := f.whole(ctx, 0); err != nil {
		return res, err
	}
	before, err := f.ledger()
	if err != nil {
		return res, err
	}
	if err := work.producePaced(ctx, l.client, in, 0, inputs, remindersPerSecond); err != nil {
		return res, err
	}
	if err := f.await(ctx, "the output of each timer", f.reader.reached(inputs), fleetPatience); err != nil {
		return res, err
	}
	after, err := f.ledger()
	f.reader.finish()
	res = result{Inputs: inputs, Workers: workers, Problems: f.reader.problems()}
	res.Latency = newSpread(f.reader.latency[int(remindersPerSecond*warmUp.Seconds()):])
	after.enter(&res, before, inputs, 0)
	return res, err
}

// punctualityGoals want timers no later than those of the earlier worker. Two runs of one worker differ too, so the median may be higher by the
// millisecond to which timers are rounded, and the 99th percentile by the factor unmoved.
func (t table) punctualityGoals(add func(scenario, name, unit string, want, got float64, atLeast bool)) {
	for _, scenario := range []string{timersAligned, timersCrossing} {
		if now, before := t.find(scenario, "worker"), t.find(scenario, earlier); now != nil && before != nil && now.Latency != nil {
			add(scenario, scenario+": p50 of lateness", "ms", before.Latency.P50+1, now.Latency.P50, false)
			add(scenario, scenario+": p99 of lateness", "ms", before.Latency.P99*unmoved, now.Latency.P99, false)
		}
	}
}
