package benchmark

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	dto "github.com/prometheus/client_model/go"
)

// sample is what the worker's metrics say at one moment.
type sample struct {
	at       time.Time
	messages float64 // of all functions
	// lag is how many records are not done; known once the worker has asked where the topic ends.
	lag   int
	known bool
	// kafka is the time that all commits have spent in Kafka, and commits is their number.
	kafka, commits float64
	functions      map[string]function
}

// function is what is counted of one function.
type function struct {
	calls, messages, failures, calling float64
	latency                            distribution
}

// distribution is a native histogram: how many values there are in each bucket.
type distribution struct {
	count, sum float64
	buckets    map[int]float64
}

// The metrics that are read.
const (
	metricLag      = "statefun_source_lag_records"
	metricMessages = "statefun_function_inputs_total"
	metricFailures = "statefun_invoker_failures_total"
	metricCalling  = "statefun_function_invocation_duration_seconds"
	metricLatency  = "statefun_function_latency_seconds"
	metricPhases   = "statefun_worker_commit_phase_duration_seconds"
)

// look reads the metrics.
func (t *trial) look() (sample, error) {
	families, err := t.registry.Gather()
	if err != nil {
		return sample{}, fmt.Errorf("read the worker's metrics: %w", err)
	}
	s := sample{at: time.Now(), functions: map[string]function{}}
	for _, family := range families {
		for _, m := range family.GetMetric() {
			s.take(family.GetName(), m, t.input)
		}
	}
	return s, nil
}

func (s *sample) take(name string, m *dto.Metric, topic string) {
	label := ""
	if labels := m.GetLabel(); len(labels) > 0 {
		label = labels[0].GetValue() // functions, topics and phases are the first label in the order of names
	}
	f := s.functions[label]
	switch name {
	case metricLag:
		if label == topic {
			s.lag, s.known = int(m.GetGauge().GetValue()), true
		}
		return
	case metricPhases:
		h := m.GetHistogram()
		if label == "store" {
			s.commits = float64(h.GetSampleCount())
		} else {
			s.kafka += h.GetSampleSum()
		}
		return
	case metricMessages:
		f.messages = m.GetCounter().GetValue()
		s.messages += f.messages
	case metricFailures:
		f.failures += m.GetCounter().GetValue()
	case metricCalling:
		f.calls, f.calling = float64(m.GetHistogram().GetSampleCount()), m.GetHistogram().GetSampleSum()
	case metricLatency:
		f.latency = distributionOf(m.GetHistogram())
	default:
		return
	}
	s.functions[label] = f
}

// schema is the resolution to which all histograms are brought: 8 buckets for each power of two.
const schema = 3

func distributionOf(h *dto.Histogram) distribution {
	d := distribution{count: float64(h.GetSampleCount()), sum: h.GetSampleSum(), buckets: map[int]float64{math.MinInt: float64(h.GetZeroCount())}}
	index, count, next := 0, int64(0), 0
	for _, span := range h.GetPositiveSpan() {
		index += int(span.GetOffset())
		for range span.GetLength() {
			count += h.GetPositiveDelta()[next]
			next++
			// A worker lowers the resolution when there are too many buckets; then all is brought to the lower one by its upper bound.
			d.buckets[upper(index, int(h.GetSchema()))] += float64(count)
			index++
		}
	}
	return d
}

// upper is the bucket of our resolution that ends where bucket index of another one does, or behind it.
func upper(index, of int) int {
	return int(math.Ceil(float64(index) * math.Pow(2, float64(schema-of))))
}

// since is what was added after an earlier sample.
func (d distribution) since(before distribution) distribution {
	result := distribution{count: d.count - before.count, sum: d.sum - before.sum, buckets: map[int]float64{}}
	for i, n := range d.buckets {
		result.buckets[i] = n - before.buckets[i]
	}
	return result
}

// quantile is the value below which a share of all values lies, in seconds.
func (d distribution) quantile(share float64) float64 {
	rank := share * d.count
	for _, i := range slices.Sorted(maps.Keys(d.buckets)) {
		n := d.buckets[i]
		if rank > n {
			rank -= n
			continue
		}
		if i == math.MinInt {
			return 0
		}
		low, high := bound(i-1), bound(i)
		return low * math.Pow(high/low, rank/max(n, 1))
	}
	return 0
}

// bound is where a bucket ends.
func bound(index int) float64 { return math.Pow(2, float64(index)/(1<<schema)) }
