package outbox

import "github.com/prometheus/client_golang/prometheus"

// Metrics are the instruments of all lanes of a worker.
type Metrics struct {
	delivered, failures, refused *prometheus.CounterVec
	// Rows, Bytes and Age are of what waits, by target; the worker sets them.
	Rows, Bytes, Age *prometheus.GaugeVec
}

// NewMetrics makes and registers the instruments.
func NewMetrics(r prometheus.Registerer) *Metrics {
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		c := prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, append([]string{"target"}, labels...))
		r.MustRegister(c)
		return c
	}
	gauge := func(name, help string) *prometheus.GaugeVec {
		g := prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: name, Help: help}, []string{"target"})
		r.MustRegister(g)
		return g
	}
	return &Metrics{
		delivered: counter("statefun_outbox_delivered_rows_total", "Delivered records; a record that is delivered twice counts twice."),
		failures:  counter("statefun_outbox_failures_total", "Failed deliveries, which are retried."),
		refused:   counter("statefun_outbox_refused_rows_total", "Records that the other cluster rejected, and that became dead letters.", "reason"),
		Rows:      gauge("statefun_outbox_waiting_rows", "Records that wait for delivery to another cluster."),
		Bytes:     gauge("statefun_outbox_waiting_bytes", "Size of the records that wait for delivery to another cluster."),
		Age:       gauge("statefun_outbox_oldest_row_age_seconds", "Age of the oldest record that waits for delivery; 0 if there is none."),
	}
}

// Delivered counts a row that a Deliverer has brought to its target.
func (m *Metrics) Delivered(target string) { m.delivered.WithLabelValues(target).Inc() }

// Failed counts a delivery that is tried again.
func (m *Metrics) Failed(target string) { m.failures.WithLabelValues(target).Inc() }

// Refused counts a row that its target will never take.
func (m *Metrics) Refused(target, reason string) { m.refused.WithLabelValues(target, reason).Inc() }
