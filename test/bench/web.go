package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/benchmark/plot"
	"github.com/statefun-kafka/statefun-kafka/test/bench/record"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
)

const (
	// webApart is the time between two requests to one address. None overtakes another then, so each has to see the count of its turn.
	webApart = 2 * time.Second
	// webWithin is how many times the latency of records that of web clients may be.
	webWithin = 2
)

// webRates are requests a second. For each rate there is a latency scenario with records, which the requests are compared with.
var webRates = []int{2000, 200}

func webName(perSecond int) string { return "web-" + strconv.Itoa(perSecond) }

// webs ask how long web clients wait for the answer of a function.
func webs(o options) []scenario {
	var out []scenario
	for _, perSecond := range webRates {
		title := fmt.Sprintf("request of a web client to its answer at %s/s", plot.Thousands(perSecond))
		out = append(out, scenario{webName(perSecond), title, true, webView, func(ctx context.Context, l *lab, s system) (result, error) {
			return measureWeb(ctx, l, s, perSecond, o.LatencyFor)
		}})
	}
	return out
}

// webIngress is the document of the module that lets web clients in.
const webIngress = `---
kind: statefun-kafka.v1/http-ingress
spec:
  listen: ADDRESS
  functions:
    - function: bench/web
      valueType: bench/record
`

func measureWeb(ctx context.Context, l *lab, s system, perSecond int, measured time.Duration) (res result, err error) {
	port, err := realkafka.FreePort()
	if err != nil {
		return res, err
	}
	address := "127.0.0.1:" + strconv.Itoa(port)
	inputs := int(float64(perSecond) * (warmUp + measured).Seconds())
	w := newTurns(inputs, perSecond*int(webApart/time.Second))
	in := fmt.Sprintf("bench-in-%s-%s-%d", webName(perSecond), s.Name, l.runs) // stays empty
	if err := l.createTopic(ctx, in, partitions); err != nil {
		return res, err
	}
	r, err := l.newRun(ctx, s, job{scenario: webName(perSecond), in: in, target: "bench/counter", perSecond: perSecond, work: w, partitions: partitions,
		documents: strings.ReplaceAll(webIngress, "ADDRESS", address)})
	if err != nil {
		return res, err
	}
	defer func() { err = errors.Join(err, r.end()) }()
	if err := r.start(); err != nil {
		return res, err
	}
	c := newWebClients("http://"+address, w)
	defer c.http.CloseIdleConnections()
	if err := c.awaitReady(ctx, r); err != nil {
		return res, err
	}
	before, err := r.ledger()
	if err != nil {
		return res, err
	}
	if err := c.run(ctx, perSecond); err != nil {
		return res, err
	}
	if res, err = r.costs(before, inputs, 0); err != nil {
		return res, err
	}
	cold := int(float64(perSecond) * warmUp.Seconds())
	res.Problems, res.Latency = c.problems(), newSpread(c.latencies(cold))
	if late := newSpread(c.late[cold:]); late != nil {
		res.SentLate = late.P99
	}
	return res, nil
}

// newTurns gives n inputs to the ids in turn.
func newTurns(n, ids int) *workload {
	w := &workload{ids: make([]uint32, n), rank: make([]int64, n)}
	for seq := range w.ids {
		w.ids[seq], w.rank[seq] = uint32(seq%ids), int64(seq/ids+1)
	}
	return w
}

// webClients send the inputs of a workload as requests, each when it is due, however many wait for their answers.
type webClients struct {
	base string
	work *workload
	http *http.Client
	late []time.Duration // from due to sent, by number

	mu       sync.Mutex
	check    *checker
	latency  []time.Duration // from due to the answer, by number; 0: there is none
	failures int
	failure  error // the first one
}

func newWebClients(base string, w *workload) *webClients {
	n := len(w.ids)
	return &webClients{
		base: base, work: w, check: newChecker(w), late: make([]time.Duration, n), latency: make([]time.Duration, n),
		// Connections are kept, as many as were needed at once.
		http: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: n, DisableCompression: true}},
	}
}

// awaitReady waits until the worker serves all addresses.
func (c *webClients) awaitReady(ctx context.Context, r *run) error {
	ctx, cancel := context.WithTimeout(ctx, startPatience)
	defer cancel()
	for {
		_, err := c.ask(ctx, http.MethodGet, "/readyz", nil)
		if err == nil {
			return nil
		}
		select {
		case <-time.After(lookAgain):
		case <-r.process.Done():
			return fmt.Errorf("%s ended by itself: %w; its log ends with\n%s", r.system.Title, r.process.Err(), r.process.tail())
		case <-ctx.Done():
			return fmt.Errorf("%s is not ready for web clients: %w; its log ends with\n%s", r.system.Title, err, r.process.tail())
		}
	}
}

// run sends all requests and waits for their answers.
func (c *webClients) run(ctx context.Context, perSecond int) error {
	all := time.Duration(len(c.work.ids)) * time.Second / time.Duration(perSecond)
	ctx, cancel := context.WithTimeout(ctx, all+startPatience)
	defer cancel()
	var asking sync.WaitGroup
	defer asking.Wait()
	return c.work.pace(ctx, 0, len(c.work.ids), perSecond, func(seq int, due time.Time) {
		asking.Go(func() { c.send(ctx, seq, due) })
	})
}

// send makes one request and checks its answer.
func (c *webClients) send(ctx context.Context, seq int, due time.Time) {
	id := record.ID(c.work.ids[seq])
	c.late[seq] = time.Since(due)
	value, err := c.ask(ctx, http.MethodPost, "/bench/web/"+id, record.New(uint64(seq), due))
	took := time.Since(due)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		p, ok := c.check.add([]byte(id), value)
		if ok && p.Seq == uint64(seq) {
			c.latency[seq] = took
			return
		}
		err = fmt.Errorf("request %d got the answer %+v", seq, p)
	}
	if c.failures++; c.failure == nil {
		c.failure = err
	}
}

// ask returns the body of an answer with status 200.
func (c *webClients) ask(ctx context.Context, method, path string, body []byte) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, method, c.base+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/vnd.bench/record")
	response, err := c.http.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err != nil {
		return nil, fmt.Errorf("read the answer: %w", err)
	}
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("status %d: %s", response.StatusCode, answer)
	}
	return answer, nil
}

// latencies are those of all requests from number from on that have an answer.
func (c *webClients) latencies(from int) (all []time.Duration) {
	for _, took := range c.latency[from:] {
		if took > 0 {
			all = append(all, took)
		}
	}
	return all
}

// problems is what was wrong with the answers, empty when nothing was.
func (c *webClients) problems() []string {
	out := c.check.problems()
	if c.failures > 0 {
		out = append(out, fmt.Sprintf("%d requests failed (%v)", c.failures, c.failure))
	}
	return out
}

// ofRecords divides a latency of web clients by that of records at the same rate; 0 when one of them is missing.
func (t table) ofRecords(r *result, figure func(*spread) float64) float64 {
	records := t.find(strings.Replace(r.Scenario, "web-", "latency-", 1), r.System)
	if r.Latency == nil || records == nil || records.Latency == nil {
		return 0
	}
	return figure(r.Latency) / figure(records.Latency)
}

func p50(s *spread) float64 { return s.P50 }
func p99(s *spread) float64 { return s.P99 }

var webView = view{
	"p50 ms\tp90 ms\tp99 ms\tmax ms\tp50 of records\tp99 of records\tsent late p99 ms\tCPU µs\tfunction µs\tclients µs\tbroker µs\tMiB\tothers %",
	func(t table, r *result) string {
		l := r.Latency
		if l == nil {
			return ""
		}
		return fmt.Sprintf("%.1f\t%.1f\t%.1f\t%.1f\t%s\t%s\t%.1f\t%.0f\t%.0f\t%.0f\t%.0f\t%.0f\t%.0f", l.P50, l.P90, l.P99, l.Max, times(t.ofRecords(r, p50)),
			times(t.ofRecords(r, p99)), r.SentLate, r.CPUMicros, r.FunctionMicros, r.ClientMicros, r.BrokerMicros, r.PeakRSSMiB, r.Others*100)
	},
}

// webGoals hold web clients against records at the same rate.
func (t table) webGoals(add func(scenario, name, unit string, want, got float64, atLeast bool)) {
	for _, perSecond := range webRates {
		name := webName(perSecond)
		if r := t.find(name, "worker"); r != nil {
			add(name, name+": p50", "× records", webWithin, t.ofRecords(r, p50), false)
			add(name, name+": p99", "× records", webWithin, t.ofRecords(r, p99), false)
		}
	}
}
