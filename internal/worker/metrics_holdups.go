package worker

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

// holdupGauges export the two halves of control.Holdups under the same label, so that an alert can
// join them across workers. Only functions that topics name have labels of their own.
type holdupGauges struct{ awaited, holding longestByFunction }

func newHoldupGauges(f factory) holdupGauges {
	return holdupGauges{
		awaited: longestByFunction{gauges: f.gauges("statefun_function_awaited_seconds",
			"How long timers, expiry or records have waited that the function may hold; absent for short waits.", "function")},
		holding: longestByFunction{gauges: f.gauges("statefun_function_holding_seconds",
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
