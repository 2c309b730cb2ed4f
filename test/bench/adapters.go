package main

import (
	"context"
	"fmt"
	"path/filepath"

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
	return []scenario{
		measure(officialSDK, cell{python: true, each: 1, perSecond: 2500}),
		measure(withAdapter, cell{python: true, each: 1, perSecond: 8000}, "--adapter", filepath.Join("adapters", "python", "src")),
		measure(ownSDK, cell{python: true, own: true, each: 1, perSecond: 50_000}),
	}
}

const (
	officialSDK = "official Python SDK"
	withAdapter = "official Python SDK with the adapter"
	ownSDK      = "this project's Python SDK"
)

// drain measures how fast a worker gets records through the function of the cell.
func (c cell) drain(ctx context.Context, l *lab, s system, name string, records int, flags []string) (res result, err error) {
	program, missing, err := c.program(ctx, l, s)
	if err != nil || missing != "" {
		return result{Missing: missing}, err
	}
	res, err = l.drain(ctx, s, job{scenario: name, target: "bench/work", work: newWorkload(records, records), program: program,
		flags: append([]string{"--work", servicetime.Profile{}.String()}, flags...)})
	res.SDK = c.sdk()
	return res, err
}
