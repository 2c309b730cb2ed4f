package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/benchmark/plot"
	"github.com/statefun-kafka/statefun-kafka/test/bench/servicetime"
)

// pythons ask how fast a Python function is when each record has an id of its own: with the official SDK alone, with the adapter for many calls
// in a request, and with this project's SDK.
func pythons(o options) []scenario {
	measure := func(name string, c cell, flags ...string) scenario {
		records := c.records(o)
		title := fmt.Sprintf("%s, drain of %s records, each with an id of its own", name, plot.Thousands(records))
		key := map[string]string{officialSDK: "distinct-python", withAdapter: "distinct-python-adapter", ownSDK: "distinct-python-own"}[name]
		return scenario{key, title, true, drainView, func(ctx context.Context, l *lab, s system) (result, error) {
			return c.drain(ctx, l, s, key, records, flags)
		}}
	}
	plainly := cell{python: true, each: 1, perSecond: 2000}
	return []scenario{
		measure(officialSDK, plainly),
		measure(withAdapter, plainly, "--adapter", filepath.Join("adapters", "python", "src")),
		measure(ownSDK, cell{python: true, own: true, each: 1, perSecond: 20_000}),
	}
}

const (
	officialSDK = "official Python SDK"
	withAdapter = "official Python SDK with the adapter"
	ownSDK      = "this project's Python SDK"
)

// drain measures how fast a worker gets records through the function of the cell.
func (c cell) drain(ctx context.Context, l *lab, s system, name string, records int, flags []string) (res result, err error) {
	program, missing, err := c.program(ctx, l)
	if err != nil || missing != "" {
		return result{Missing: missing}, err
	}
	work := newWorkload(records, records)
	in, err := l.backlog(ctx, fmt.Sprintf("distinct-python-%d", records), work)
	if err != nil {
		return res, err
	}
	r, err := l.newRun(ctx, s, job{scenario: name, in: in, target: "bench/work", work: work, partitions: partitions, program: program,
		flags: append([]string{"--work", servicetime.Profile{}.String()}, flags...)})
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
	if err := r.await(ctx, records, 5*time.Minute); err != nil {
		return res, err
	}
	if res, err = r.costs(before, records, 0); err != nil {
		return res, err
	}
	r.reader.finish()
	res.SDK, res.Problems = c.sdk(), r.reader.problems()
	res.FirstOutput = r.reader.first().Sub(r.started).Seconds()
	res.FromStart = float64(records) / r.reader.last().Sub(r.started).Seconds()
	res.FirstToLast = r.reader.rate()
	res.PerSecond = res.FirstToLast
	return res, nil
}
