package horizon

import "github.com/prometheus/client_golang/prometheus"

// Metrics are those of a Gate.
type Metrics struct{ Waiting, Ignored, Undeclared prometheus.Gauge }

// NewMetrics makes the metrics with a function that registers them.
func NewMetrics(gauge func(name, help string) prometheus.Gauge) Metrics {
	return Metrics{
		Waiting:    gauge("statefun_timers_waiting_seconds", "How long delayed messages that are due have waited for earlier records; 0 if none waits."),
		Ignored:    gauge("statefun_timers_ignored_partitions", "Partitions for whose records delayed messages no longer wait, after timersWait."),
		Undeclared: gauge("statefun_timers_undeclared_ways", "Ways on which records have come to a function with timers, and which reaches does not declare."),
	}
}
