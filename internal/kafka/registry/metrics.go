package registry

import "github.com/prometheus/client_golang/prometheus"

// How an attempt to get a schema ends.
const (
	outcomeFound   = "found"
	outcomeMissing = "missing"
	outcomeFailed  = "failed"
)

// Metrics are shared by the clients of a worker.
type Metrics struct {
	lookups          *prometheus.CounterVec
	schemas, waiting *prometheus.GaugeVec
}

// NewMetrics registers the metrics of schema registries.
func NewMetrics(r prometheus.Registerer) *Metrics {
	m := &Metrics{
		lookups: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "statefun_registry_lookups_total", Help: "Attempts to get a schema from a schema registry, by outcome.",
		}, []string{"registry", "outcome"}),
		schemas: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "statefun_registry_cached_schemas", Help: "Schema ids and subjects in the worker's cache, which holds 1,000.",
		}, []string{"registry"}),
		waiting: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "statefun_registry_waiting_calls", Help: "Calls whose output waits for a schema.",
		}, []string{"registry"}),
	}
	r.MustRegister(m.lookups, m.schemas, m.waiting)
	return m
}

// expect starts the series of a registry at 0, so that a rate shows the first failure.
func (m *Metrics) expect(registry string) {
	for _, outcome := range []string{outcomeFound, outcomeMissing, outcomeFailed} {
		m.lookups.WithLabelValues(registry, outcome)
	}
	m.schemas.WithLabelValues(registry)
	m.waiting.WithLabelValues(registry)
}
