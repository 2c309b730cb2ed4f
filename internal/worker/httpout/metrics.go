package httpout

import (
	"fmt"

	"github.com/prometheus/client_golang/prometheus"
)

// Metrics are the instruments of the services of a worker.
type Metrics struct {
	requests *prometheus.CounterVec
	steps    *prometheus.CounterVec
	seconds  *prometheus.HistogramVec
}

// NewMetrics makes and registers the instruments.
func NewMetrics(r prometheus.Registerer) *Metrics {
	m := &Metrics{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "statefun_http_requests_total",
			Help: "Requests of functions to an HTTP egress that have ended, by what they ended with.",
		}, []string{"egress", "outcome"}),
		steps: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "statefun_step_attempts_total",
			Help: "Requests for an attempt of a workflow's step, by what they ended with.",
		}, []string{"step", "outcome"}),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "statefun_http_request_seconds",
			Help:    "Duration of an attempt of a request to an HTTP egress, successful or not.",
			Buckets: []float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60, 120},
		}, []string{"egress"}),
	}
	r.MustRegister(m.requests, m.steps, m.seconds)
	return m
}

// label names an outcome: the class of a status, or the fault.
func (o *outcome) label() string {
	if o.fault != "" {
		return o.fault
	}
	return fmt.Sprintf("%dxx", o.status/100)
}
