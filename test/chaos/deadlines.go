package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/chaos/audit"
	"github.com/statefun-kafka/statefun-kafka/test/harness/manycalls"
	"github.com/statefun-kafka/statefun-kafka/test/harness/mapops"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/timed"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// The pauses between the beginnings of two cases: during the load, and while only faults go on.
const casePause, trickleCasePause = 150 * time.Millisecond, 600 * time.Millisecond

// wholeOneIn is in how many runs one has timers that wait for the records of all functions.
const wholeOneIn = 5

// deadlines are the applications of package timed in a run. Embedded programs have the functions in their process. For the command the suite
// serves them, in the mood of the function process, so that a run has them whatever the SDK of that process is.
type deadlines struct {
	*timed.Load
	run    *run
	server *httptest.Server
}

// sideFunctions are the functions beside those of package load. The names of their topics begin with prefix.
func sideFunctions(prefix string) []statefun.Function {
	return append(mapops.Functions(egressName, prefix), timed.Function(egressName, prefix))
}

func newDeadlines(r *run) (*deadlines, error) {
	functions, err := statefun.NewHandler(sideFunctions(r.topic(""))...)
	if err != nil {
		return nil, err
	}
	h, moods := &host{functions: functions}, r.functions.moods
	calls := manycalls.Handler(http.HandlerFunc(h.call))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		mood, _ := os.ReadFile(moods) // there is no file before the first fault of the functions
		h.mood.Store(string(mood))
		calls.ServeHTTP(w, request)
	}))
	load := timed.NewLoad(r.cluster.client, r.topic(""), partitions, r.plan.Seed)
	load.WholeApplication = r.options.setsTimers() && r.plan.Seed%wholeOneIn == 0
	return &deadlines{Load: load, run: r, server: server}, nil
}

// endpoint is the module's document of the functions.
func (d *deadlines) endpoint() string {
	return endpointDocument(timed.Namespace, d.server.URL, callBudget)
}

func endpointDocument(namespace, url string, call time.Duration) string {
	return fmt.Sprintf(`---
kind: io.statefun.endpoints.v2/http
spec:
  functions: %s/*
  urlPathTemplate: %s
  transport: {type: io.statefun.transports.v1/async, call: %s, connect: 1s}
`, namespace, url, call)
}

// setsTimers reports whether the suite sets the module's keys about timers. A program of another version may not know them, and keeps its defaults.
func (o *options) setsTimers() bool {
	return o.Worker == "" && !slices.ContainsFunc(o.Settings, func(s string) bool { return strings.HasPrefix(s, "timersWait") })
}

// work begins cases until the load and the faults are over.
func (d *deadlines) work(feeding, falling, ctx context.Context) {
	for process.Pause(feeding, casePause) {
		d.Begin(ctx)
	}
	for process.Pause(falling, trickleCasePause) {
		if !d.run.cluster.starting.Load() {
			d.Begin(ctx)
		}
	}
}

// finish waits until each record is in a result, and reports whether that has happened.
func (d *deadlines) finish(ctx context.Context) bool {
	r, began := d.run, time.Now()
	reader, err := newReader(r.cluster.addrs(), r.topic(timed.Results))
	if err != nil {
		r.fail(err)
		return false
	}
	defer reader.Close()
	d.Finish(ctx)
	var missing []string
	_, done := wait.Poll(ctx, func() (int, bool) {
		look, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
		defer cancel()
		reader.PollFetches(look).EachRecord(d.Add)
		missing = d.Check().Missing
		return len(missing), len(missing) == 0
	})
	if done {
		r.note("all deadlines and windows have their results after %v", time.Since(began).Round(time.Millisecond))
	} else if ctx.Err() == nil {
		r.violate("hang", "no deadline or window has ended for %v, and %d records wait: %s", hangLimit, len(missing), missing[0])
		r.dumpWorkers()
	}
	return done
}

// check judges the results of an application that has stopped.
func (d *deadlines) check(ctx context.Context, a audit.Application, f *figures) error {
	r := d.run
	if err := r.cluster.persist(ctx, func(ctx context.Context) error { return a.Read(ctx, r.topic(timed.Results), d.Add) }); err != nil {
		return err
	}
	report := d.Check()
	for _, finding := range slices.Concat(report.Wrong, report.Unproven) {
		r.violate("deadline", "%s", finding)
	}
	f.Unpaid = report.Unpaid
	for _, finding := range report.Overtaken {
		r.violate(string(audit.RuleOvertaken), "%s", finding)
	}
	f.InTime, f.TooLate = report.Proven, report.Late
	return nil
}
