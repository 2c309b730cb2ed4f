package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/benchmark/plot"
)

const (
	// pagingSlice is how long a client pages, and then does not: by turns, so that a busy moment of the machine hits both alike.
	pagingSlice = 2 * time.Second
	// pagingEdge is left out at the start of each turn: what was on its way when the client began or ended.
	pagingEdge = 200 * time.Millisecond
)

// paging asks what a client does to the functions that pages through all addresses without a pause.
func paging(o options) scenario {
	title := fmt.Sprintf("%s records/s, a client pages through %s addresses", plot.Thousands(o.Rate), plot.Thousands(o.Addresses))
	return scenario{"paging", title, true, pagingView, func(ctx context.Context, l *lab, s system) (result, error) {
		return measureGuests(ctx, l, s, o, "paging", (*guests).page)
	}}
}

// watching asks what people do to the functions who look at the console.
func watching(o options) scenario {
	title := fmt.Sprintf("%s records/s, %d browsers show the console's overview", plot.Thousands(o.Rate), browsers)
	return scenario{"watching", title, true, pagingView, func(ctx context.Context, l *lab, s system) (result, error) {
		return measureGuests(ctx, l, s, o, "watching", (*guests).watch)
	}}
}

// measureGuests compares the latency of the functions while the admin address has guests with that without them.
func measureGuests(ctx context.Context, l *lab, s system, o options, name string, visit func(*guests, context.Context, time.Duration) error) (res result, err error) {
	w := newFilled(o.Addresses, o.Rate*int((warmUp+2*o.LatencyFor+fleetPatience).Seconds()))
	in := fmt.Sprintf("bench-in-%s-%d", name, l.runs)
	if err := l.createTopic(ctx, in, partitions); err != nil {
		return res, err
	}
	f, err := l.newFleet(ctx, s, job{scenario: name, in: in, target: "bench/counter", work: w}, fleetPlan{workers: 1, partitions: partitions, batch: manyInputs})
	if err != nil {
		return res, err
	}
	monitor, err := startMonitor(ctx, f)
	if err != nil {
		return res, err
	}
	defer func() { err = errors.Join(err, monitor.end()) }()
	if err := w.produceAll(ctx, l.client, in, o.Addresses); err != nil {
		return res, err
	}
	if err := f.await(ctx, "a state of all addresses", f.reader.reached(o.Addresses), fleetPatience); err != nil {
		return res, err
	}
	load := startLoad(ctx, l.client, in, w, o.Addresses, o.Rate)
	defer func() { err = errors.Join(err, load.stop()) }()
	if err := rest(ctx, warmUp); err != nil {
		return res, err
	}
	before, err := f.ledger()
	if err != nil {
		return res, err
	}
	p, began := &guests{fleet: f}, time.Now()
	for time.Since(began) < 2*o.LatencyFor {
		if err := rest(ctx, pagingSlice); err != nil {
			return res, err
		}
		if err := visit(p, ctx, pagingSlice); err != nil {
			return res, err
		}
	}
	after, err := f.ledger()
	if err != nil {
		return res, err
	}
	if err := load.stop(); err != nil {
		return res, err
	}
	sent := load.sent()
	if err := f.await(ctx, "all outputs", f.reader.reached(sent), fleetPatience); err != nil {
		return res, err
	}
	f.reader.check.expect(sent)
	res = monitor.finish(sent)
	after.enter(&res, before, sent-load.at(began), 0)
	res.Pressure.Pages = len(p.took)
	res.Pressure.Page = newSpread(p.took)
	var parts [2][]time.Duration
	for seq := load.at(began); seq < sent; seq++ {
		if at := load.due(seq).Sub(began); at%pagingSlice > pagingEdge {
			parts[at/pagingSlice%2] = append(parts[at/pagingSlice%2], f.reader.latency[seq])
		}
	}
	res.Pressure.Before, res.Pressure.During = newSpread(parts[0]), newSpread(parts[1])
	return res, nil
}

// guests are those who use the admin address of the first worker.
type guests struct {
	fleet  *fleet
	cursor string
	took   []time.Duration
}

// get is one request, which has to succeed.
func (g *guests) get(ctx context.Context, path string) (string, error) {
	began := time.Now()
	status, body := g.fleet.get(ctx, g.fleet.crew[0], path)
	g.took = append(g.took, time.Since(began))
	if status != 200 {
		return "", fmt.Errorf("%s was answered with status %d: %s", path, status, body)
	}
	return body, nil
}

// page reads one page of addresses after the other, and begins anew after the last one.
func (g *guests) page(ctx context.Context, span time.Duration) error {
	for end := time.Now().Add(span); time.Now().Before(end); {
		path := "/api/v1/addresses?limit=100"
		if g.cursor != "" {
			path += "&cursor=" + g.cursor
		}
		body, err := g.get(ctx, path)
		if err != nil {
			return err
		}
		var page struct{ Cursor string }
		if err := json.Unmarshal([]byte(body), &page); err != nil {
			return fmt.Errorf("read a page of addresses: %w", err)
		}
		g.cursor = page.Cursor
	}
	return nil
}

// browsers is how many people look at the console. Each asks for its page once in a pagingSlice, as the console's script does.
const browsers = 5

func (g *guests) watch(ctx context.Context, span time.Duration) error {
	for range browsers {
		next := time.Now().Add(span / browsers)
		if _, err := g.get(ctx, "/"); err != nil {
			return err
		}
		if err := rest(ctx, time.Until(next)); err != nil {
			return err
		}
	}
	return nil
}

var pagingView = view{"p50 ms without/with\tp99 ms without/with\tp99 ×\tpages\tpage ms p50/p99\tMiB\tbusy %\tothers %", func(_ table, r *result) string {
	p := r.Pressure
	if p == nil || p.Before == nil || p.During == nil {
		return ""
	}
	return fmt.Sprintf("%s/%s\t%s/%s\t%.2f\t%d\t%s/%s\t%.0f\t%.0f\t%.0f", p.Before.p50(), p.During.p50(), p.Before.p99(), p.During.p99(),
		p.During.P99/p.Before.P99, p.Pages, p.Page.p50(), p.Page.p99(), r.PeakRSSMiB, r.Busy*100, r.Others*100)
}}
