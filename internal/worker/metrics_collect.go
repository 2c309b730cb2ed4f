package worker

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/histogram"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/dispatch"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/failures"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/horizon"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/lifecycle"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/outbox"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/partitions"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/probes"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/reading"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/trials"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/txn"
)

// lagGauges export the number of unprocessed records of each topic. The consumer group's lag is too low for that, because it leaves out the
// records that were copied into the changelog.
type lagGauges struct {
	lag, unread *prometheus.Desc
	now         atomic.Pointer[map[string]topicLag]
}

// topicLag counts a topic's records in this worker's partitions: those not read yet, and those read but not processed.
type topicLag struct{ unread, open int64 }

func newLagGauges(r prometheus.Registerer) *lagGauges {
	l := &lagGauges{
		lag: prometheus.NewDesc("statefun_source_lag_records",
			"Unprocessed records of a topic: not read yet, waiting in memory or on disk, or in a call.", []string{"topic"}, nil),
		unread: prometheus.NewDesc("statefun_source_unread_records", "Records of a topic that are not read yet.", []string{"topic"}, nil),
	}
	r.MustRegister(l)
	return l
}

// Describe sends the descriptions of both gauges.
func (l *lagGauges) Describe(out chan<- *prometheus.Desc) {
	out <- l.lag
	out <- l.unread
}

// Collect sends the values of the last call of measure, so a scrape does not wait for the loop.
func (l *lagGauges) Collect(out chan<- prometheus.Metric) {
	now := l.now.Load()
	if now == nil {
		return
	}
	for topic, of := range *now {
		out <- prometheus.MustNewConstMetric(l.lag, prometheus.GaugeValue, float64(of.unread+of.open), topic)
		out <- prometheus.MustNewConstMetric(l.unread, prometheus.GaugeValue, float64(of.unread), topic)
	}
}

// measure computes the lag of the topics whose end offsets are known.
func (l *lagGauges) measure(all *partitions.View, ends map[string]map[int32]int64) {
	now := make(map[string]topicLag, len(ends))
	for t := range all.Tasks() {
		for _, s := range t.Sources() {
			if end, known := ends[s.Topic][s.Partition]; known {
				of := now[s.Topic]
				now[s.Topic] = topicLag{of.unread + max(end-s.Next(), 0), of.open + int64(s.Open())}
			}
		}
		for topic, copied := range t.Queues.Pending.Copied() {
			if of, known := now[topic]; known {
				now[topic] = topicLag{of.unread, of.open + int64(copied)}
			}
		}
	}
	l.now.Store(&now)
}

// failureGauges export the failing addresses of each function. They read the book during a scrape, because updating gauges would cost the loop more.
type failureGauges struct {
	book              *failures.Book
	addresses, oldest *prometheus.Desc
	unlisted          *prometheus.Desc
}

func newFailureGauges(book *failures.Book) *failureGauges {
	return &failureGauges{
		book: book,
		addresses: prometheus.NewDesc("statefun_function_failing_addresses",
			"Addresses whose last attempt failed, from the first failure on.", []string{"function"}, nil),
		oldest: prometheus.NewDesc("statefun_function_failing_seconds",
			"How long the longest-failing address has been failing; 0 if none fails.", []string{"function"}, nil),
		unlisted: prometheus.NewDesc("statefun_worker_unlisted_failures_total",
			"Failed attempts of addresses that are not listed as failing, because 100,000 others are.", nil, nil),
	}
}

// Describe sends the descriptions of the three metrics.
func (f *failureGauges) Describe(out chan<- *prometheus.Desc) {
	out <- f.addresses
	out <- f.oldest
	out <- f.unlisted
}

// Collect reads the book and sends the number of failing addresses of each function, and how long the oldest has been failing.
func (f *failureGauges) Collect(out chan<- prometheus.Metric) {
	out <- prometheus.MustNewConstMetric(f.unlisted, prometheus.CounterValue, float64(f.book.Hidden()))
	addresses, seconds := 0, 0.0 // Messages can name any function, so overlong names share the label "other".
	for fn, t := range f.book.Functions() {
		since := 0.0
		if !t.Oldest.IsZero() {
			since = time.Since(t.Oldest).Seconds()
		}
		if len(fn.String()) > longestFunction {
			addresses, seconds = addresses+t.Addresses, max(seconds, since)
			continue
		}
		f.measure(out, fn.String(), t.Addresses, since)
	}
	if addresses > 0 {
		f.measure(out, "other", addresses, seconds)
	}
}

func (f *failureGauges) measure(out chan<- prometheus.Metric, function string, addresses int, seconds float64) {
	out <- prometheus.MustNewConstMetric(f.addresses, prometheus.GaugeValue, float64(addresses), function)
	out <- prometheus.MustNewConstMetric(f.oldest, prometheus.GaugeValue, seconds, function)
}

// latency measures the time from a call's first message to the commit of the call's effects. The loop collects latencies in the next
// transaction, and the commit's goroutine observes them, so that the loop does not wait for the histograms.
//
// The time begins at the record's timestamp, not when the worker read the record: an overloaded worker reads late, and its latency would look
// good.
type latency struct {
	function *histogram.Histogram
	since    int64 // Unix milliseconds
}

// latencyBuckets range from one commit to the backlog of a night.
var latencyBuckets = []float64{.005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60, 300, 1800, 3600, 14400, 43200}

// newLatencies registers the latency histogram. It also has native buckets, which give more exact quantiles.
func newLatencies(f factory) *histogram.Vec {
	return f.ofCalls(histogram.Options{
		Name:    "statefun_function_latency_seconds",
		Help:    "Time from the Kafka timestamp of the first message of a call, or when it was sent, to the commit of its effects.",
		Buckets: latencyBuckets, Native: true,
	})
}

func observeLatencies(all []latency, committed time.Time) {
	now := committed.UnixMilli()
	for len(all) > 0 {
		same := 1 // Under load, many records are written in one millisecond.
		for same < len(all) && all[same] == all[0] {
			same++
		}
		all[0].function.Observe(float64(max(now-all[0].since, 0))/1000, same)
		all = all[same:]
	}
}

// gauges has the parts whose state the gauges show. Only the loop touches it.
type gauges struct {
	metrics    *metrics
	lags       *lagGauges
	count      int32 // the application's partitions
	state      *lifecycle.State
	module     *currentModule
	partitions *partitions.View
	next       *txn.Next
	dispatcher *dispatch.Dispatcher
	readers    *reading.Readers
	outbox     *outbox.Partitions
	trials     *trials.Trials
	ends       *probes.Ends
	gate       *horizon.Gate
}

// measure sets the gauges that would be too expensive to update in every step of the loop.
func (g *gauges) measure() {
	m := g.metrics
	m.held.Set(float64(g.readers.Budget.Used()))
	m.heldLimit.Set(float64(g.readers.Budget.Limit()))
	m.pendingLimit.Set(float64(g.module.get().Application.Limits.PendingBytes))
	m.applicationPartitions.Set(float64(g.count))
	m.inFlight.Set(float64(g.dispatcher.Flight()))
	effects, bytes := g.next.Size()
	m.collected.Set(float64(effects))
	m.collectedBytes.Set(float64(bytes))
	m.answerBytes.Set(float64(g.dispatcher.Answers.Held()))
	m.pausedSources.Set(float64(g.readers.Waiting()))
	g.outbox.Measure(g.state.Now())
	m.backlogs(g.partitions, g.dispatcher, g.state.Now())
	m.windows(g.partitions)
	g.lags.measure(g.partitions, g.ends.Known())
	m.holdups.measure(g.gate.Holdups(), g.state.Now())
	g.trials.Measure()
	ready, limits := map[string]int{}, map[string]int{} // summed over the functions of each endpoint
	for _, e := range g.dispatcher.Endpoints() {
		ready[e.Name()] += e.Ready() + e.Postponed()
		limits[e.Name()] = min(limits[e.Name()]+e.Limit(), g.module.get().Application.Limits.InFlight)
	}
	for name, n := range ready {
		m.endpointReady.WithLabelValues(name).Set(float64(n))
		m.endpointLimit.WithLabelValues(name).Set(float64(limits[name]))
	}
}

// holdupGauges export the two halves of control.Holdups under the same label, so that an alert can
// join them across workers. Only functions that topics name have labels of their own.
type holdupGauges struct{ awaited, holding longestByFunction }

func newHoldupGauges(f factory) holdupGauges {
	return holdupGauges{
		awaited: longestByFunction{last: map[string]time.Duration{}, gauges: f.gauges("statefun_function_awaited_seconds",
			"How long timers, expiry or records have waited that the function may hold; absent for short waits.", "function")},
		holding: longestByFunction{last: map[string]time.Duration{}, gauges: f.gauges("statefun_function_holding_seconds",
			"How long an address has had unfinished messages for which others would wait; absent for short waits.", "function")},
	}
}

func (g *holdupGauges) measure(all control.Holdups, now time.Time) {
	awaited, holding := map[string]time.Duration{}, map[string]time.Duration{}
	for _, w := range all.Waits {
		for _, fn := range w.Awaits {
			awaited[fn] = max(awaited[fn], now.Sub(w.Since))
		}
	}
	for _, h := range all.Holders {
		holding[h.AwaitedAs] = max(holding[h.AwaitedAs], now.Sub(h.Since))
	}
	g.awaited.set(awaited)
	g.holding.set(holding)
}

type longestByFunction struct {
	gauges *prometheus.GaugeVec
	last   map[string]time.Duration
}

// set removes only the series that have ended, because a scrape may come at any moment.
func (l *longestByFunction) set(longest map[string]time.Duration) {
	for fn := range l.last {
		if _, lasts := longest[fn]; !lasts {
			l.gauges.DeleteLabelValues(fn)
		}
	}
	for fn, d := range longest {
		l.gauges.WithLabelValues(fn).Set(d.Seconds())
	}
	l.last = longest
}
