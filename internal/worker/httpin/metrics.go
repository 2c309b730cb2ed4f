package httpin

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/capacity"
)

// How requests end, as metrics have it.
const (
	outcomeAnswered      = "answered"       // by the function
	outcomeTaken         = "taken"          // the message is committed, and nobody wants an answer
	outcomeLater         = "later"          // the client shall fetch the answer
	outcomeInvalidAnswer = "invalid_answer" // by the function
	outcomeGivenUp       = "given_up"       // the function has failed over the message
	outcomeRefused       = "refused"        // no token
	outcomeNotFound      = "not_found"      // no such function, or request
	outcomeInvalid       = "invalid"        // something else is wrong with the request
	outcomeTooLarge      = "too_large"
	outcomeOther         = "key_reused" // with another body
	outcomeFull          = "max_open"   // which is reached
	outcomeMemory        = "read_budget"
	outcomeCapacity      = "capacity" // the connections or the memory for clients are used up
	outcomePending       = "pending"  // limits.pending is reached
	outcomeMoving        = "moving"   // no worker has the partition at the moment; nothing was accepted
	outcomeUnknown       = "unknown"  // perhaps it was accepted
	outcomeMisdirected   = "misdirected"
	outcomeGone          = "gone"              // the client did not wait
	outcomeRead          = "read"              // the client has got states, has them already, or wants others
	outcomeReads         = "max_reads"         // readsAtOnce is reached for too long
	outcomeNoState       = "no_state"          // none of the states has a value
	outcomeUnreadable    = "unreadable"        // a state is too large for an answer, or JSON cannot hold it
	outcomeWatches       = "max_waiting_reads" // the reads that wait for a change have used up their share
	outcomePreflight     = "preflight"         // a browser was told that its page may ask
)

var outcomes = []string{
	outcomeAnswered, outcomeTaken, outcomeLater, outcomeInvalidAnswer, outcomeGivenUp, outcomeRefused, outcomeNotFound, outcomeInvalid, outcomeTooLarge,
	outcomeOther, outcomeFull, outcomeMemory, outcomeCapacity, outcomePending, outcomeMoving, outcomeUnknown, outcomeMisdirected, outcomeGone,
	outcomeRead, outcomeReads, outcomeNoState, outcomeUnreadable, outcomeWatches, outcomePreflight,
}

type metrics struct {
	requests    *prometheus.CounterVec
	duration    *prometheus.HistogramVec
	open, limit *prometheus.GaugeVec
	watches     *prometheus.GaugeVec
	reads       prometheus.Gauge
	forwarded   prometheus.Counter
	clients     *capacity.Pool // counts what the clients of all ingresses hold
}

func newMetrics(r prometheus.Registerer) *metrics {
	labels := []string{"ingress"}
	m := &metrics{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "statefun_http_ingress_requests_total", Help: "Requests of web clients, by outcome.",
		}, append(labels, "outcome")),
		duration: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "statefun_http_ingress_request_duration_seconds", Help: "Duration of the requests that a function has answered in time.",
			Buckets: []float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30},
		}, labels),
		open: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "statefun_http_ingress_open_requests", Help: "Requests of web clients that wait for their answer.",
		}, labels),
		limit: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "statefun_http_ingress_open_limit_requests", Help: "Largest number of requests that wait for their answer, maxOpen.",
		}, labels),
		watches: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "statefun_http_ingress_waiting_reads", Help: "Reads of web clients that wait for a change.",
		}, labels),
		reads: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "statefun_http_ingress_open_reads", Help: "Reads of web clients that are in the worker's store.",
		}),
		forwarded: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "statefun_http_ingress_forwarded_total", Help: "Requests of web clients that went to the worker that has the address.",
		}),
	}
	readLimit := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "statefun_http_ingress_open_limit_reads", Help: "Largest number of reads that are in the worker's store at once.",
	})
	readLimit.Set(readsAtOnce)
	m.clients = capacity.New("web", capacity.OfProcess().Web)
	r.MustRegister(m.clients.Collectors()...)
	r.MustRegister(m.requests, m.duration, m.open, m.limit, m.watches, m.reads, readLimit, m.forwarded)
	return m
}

// ingressMetrics are those of one ingress.
type ingressMetrics struct {
	outcomes    map[string]prometheus.Counter
	duration    prometheus.Observer
	open, limit prometheus.Gauge
	watches     prometheus.Gauge
}

func (m *metrics) of(listen string) ingressMetrics {
	one := ingressMetrics{
		outcomes: map[string]prometheus.Counter{},
		duration: m.duration.WithLabelValues(listen),
		open:     m.open.WithLabelValues(listen),
		limit:    m.limit.WithLabelValues(listen),
		watches:  m.watches.WithLabelValues(listen),
	}
	for _, outcome := range outcomes {
		one.outcomes[outcome] = m.requests.WithLabelValues(listen, outcome)
	}
	return one
}

// ended counts a request of a client; nil: it has gone.
func (m *ingressMetrics) ended(r *reply, began time.Time) {
	outcome := outcomeGone
	if r != nil {
		outcome = r.outcome
	}
	if outcome == outcomeAnswered {
		m.duration.Observe(time.Since(began).Seconds())
	}
	if c := m.outcomes[outcome]; c != nil { // a worker of a later version may know others
		c.Inc()
	}
}
