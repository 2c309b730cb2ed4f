// Package history keeps what a worker did in the last ten minutes, in memory: so charts need no Prometheus.
//
//	history.go  the samples, taken from the worker's own metrics
//	flows.go    what goes from where to where
//	series.go   what is told of them, also of several workers together
package history

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
)

const (
	// Step is the time between two samples. They are taken at whole multiples of it, so that those of several workers can be added up.
	Step = 5 * time.Second

	// kept is how many samples are kept: ten minutes.
	kept = 120

	// mostFunctions bounds the functions that have samples of their own.
	mostFunctions = 200
)

// names of the metrics, and the count that each goes into.
var (
	counters = map[string]func(*count) *float64{
		"statefun_worker_records_total":          func(c *count) *float64 { return &c.records },
		"statefun_function_inputs_total":         func(c *count) *float64 { return &c.messages },
		"statefun_function_egress_records_total": func(c *count) *float64 { return &c.outputs },
		"statefun_invoker_failures_total":        func(c *count) *float64 { return &c.failures },
	}
	durations = "statefun_function_invocation_duration_seconds"
)

// count is what the metrics say at one time. All but waiting only grow.
type count struct {
	records, messages, outputs, failures, waiting float64
	kinds                                         map[string]float64 // failures by kind
	durations                                     []uint64           // calls that took at most as long as each bound
}

// Recorder takes the samples. Any goroutine may use it.
type Recorder struct {
	metrics prometheus.Gatherer
	waiting Waiting

	mu     sync.Mutex
	bounds []float64
	before map[string]*count // by function; "" has the whole worker
	points map[string][]Point
	flows  map[Flow]float64 // messages so far; the rate is not in the key
	rates  []Flow
}

// Waiting tells for each function how many messages are not done. The metrics count those in calls elsewhere.
type Waiting func(context.Context) (map[string]int, error)

// New makes a recorder that takes its samples from a worker's metrics.
func New(metrics prometheus.Gatherer, waiting Waiting) *Recorder {
	return &Recorder{metrics: metrics, waiting: waiting, points: map[string][]Point{}}
}

// Run takes samples until ctx is done.
func (r *Recorder) Run(ctx context.Context) {
	for now := time.Now(); backoff.Sleep(ctx, now.Truncate(Step).Add(Step).Sub(now)); now = time.Now() {
		_ = r.Sample(ctx, time.Now()) // metrics that cannot be read are missing from /metrics too, which reports the error
	}
}

// Sample takes one sample.
func (r *Recorder) Sample(ctx context.Context, now time.Time) error {
	families, err := r.metrics.Gather()
	if err != nil && len(families) == 0 {
		return fmt.Errorf("read the worker's metrics: %w", err)
	}
	waiting, err := r.waiting(ctx)
	if err != nil {
		return fmt.Errorf("count the waiting messages: %w", err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	counts := r.count(families)
	for function, n := range waiting {
		if counts[function] == nil {
			counts[function] = &count{}
		}
		counts[function].waiting = float64(n)
		counts[""].waiting += float64(n)
	}
	at := now.Truncate(Step).UTC()
	if r.before != nil { // without a sample before it there is no rate
		for function, c := range counts {
			r.add(function, c.since(r.before[function], at))
		}
	}
	r.before = counts
	r.countFlows(families)
	for function, points := range r.points { // a function that nothing is told of any more
		if at.Sub(points[len(points)-1].Time) > kept*Step {
			delete(r.points, function)
		}
	}
	return nil
}

func (r *Recorder) add(function string, p Point) {
	points, known := r.points[function]
	if !known && len(r.points) > mostFunctions {
		return
	}
	if len(points) == kept {
		points = append(points[:0], points[1:]...)
	}
	r.points[function] = append(points, p)
}

// count adds up the metrics for each function, and for the worker.
func (r *Recorder) count(families []*dto.MetricFamily) map[string]*count {
	counts := map[string]*count{"": {}}
	for _, family := range families {
		if counters[family.GetName()] == nil && family.GetName() != durations {
			continue
		}
		for _, m := range family.GetMetric() {
			r.addMetric(countsOf(counts, m), family.GetName(), m)
		}
	}
	return counts
}

func (r *Recorder) addMetric(to []*count, name string, m *dto.Metric) {
	if name == durations {
		r.addDurations(to, m.GetHistogram())
		return
	}
	field := counters[name]
	for _, c := range to {
		*field(c) += m.GetCounter().GetValue()
		for _, l := range m.GetLabel() {
			if l.GetName() == "kind" {
				c.addKind(l.GetValue(), m.GetCounter().GetValue())
			}
		}
	}
}

// countsOf are those that a metric goes into: that of its function, and that of the worker.
func countsOf(counts map[string]*count, m *dto.Metric) []*count {
	i := slices.IndexFunc(m.GetLabel(), func(l *dto.LabelPair) bool { return l.GetName() == "function" })
	if i < 0 {
		return []*count{counts[""]}
	}
	function := m.GetLabel()[i].GetValue()
	if counts[function] == nil {
		counts[function] = &count{}
	}
	return []*count{counts[""], counts[function]}
}

func (r *Recorder) addDurations(to []*count, h *dto.Histogram) {
	buckets := h.GetBucket()
	if r.bounds == nil {
		for _, b := range buckets {
			r.bounds = append(r.bounds, b.GetUpperBound())
		}
	}
	for _, c := range to {
		if c.durations == nil {
			c.durations = make([]uint64, len(r.bounds)+1)
		}
		for i, b := range buckets[:min(len(buckets), len(r.bounds))] {
			c.durations[i] += b.GetCumulativeCount()
		}
		c.durations[len(r.bounds)] += h.GetSampleCount()
	}
}

func (c *count) addKind(kind string, failures float64) {
	if c.kinds == nil {
		c.kinds = map[string]float64{}
	}
	c.kinds[kind] += failures
}

// since is the point between two samples. There is no earlier one of a function that has just been called for the first time.
func (c *count) since(before *count, at time.Time) Point {
	if before == nil {
		before = &count{}
	}
	rate := func(now, then float64) float64 { return max(now-then, 0) / Step.Seconds() }
	p := Point{
		Time: at, Waiting: c.waiting, Records: rate(c.records, before.records), Inputs: rate(c.messages, before.messages),
		Outputs: rate(c.outputs, before.outputs), Failures: rate(c.failures, before.failures),
	}
	for kind, n := range c.kinds {
		if n > before.kinds[kind] {
			p.addKind(kind, int(n-before.kinds[kind]))
		}
	}
	for i, n := range c.durations {
		if i < len(before.durations) {
			n -= min(n, before.durations[i])
		}
		p.Durations = append(p.Durations, n)
	}
	return p
}
