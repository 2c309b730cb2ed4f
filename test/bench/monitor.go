package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

// monitoredFleet is a fleet whose metrics and memory are sampled once a second.
type monitoredFleet struct {
	*fleet
	pressure pressure
	began    time.Time
	quit     chan struct{}
	stopped  chan struct{}
}

// startMonitor begins to sample a fleet once all its workers are ready. If the workers do not get ready, it ends the fleet.
func startMonitor(ctx context.Context, f *fleet) (*monitoredFleet, error) {
	m := &monitoredFleet{fleet: f, quit: make(chan struct{}), stopped: make(chan struct{})}
	ready := func() (string, error) {
		for _, w := range f.crew {
			if lack := f.unready(ctx, w); lack != "" {
				return lack, nil
			}
		}
		return "", nil
	}
	if err := f.until(ctx, "the workers to be ready", fleetPatience, ready); err != nil {
		return nil, errors.Join(err, f.end())
	}
	m.began = time.Now()
	go m.sampleEverySecond(ctx)
	return m, nil
}

func (m *monitoredFleet) sampleEverySecond(ctx context.Context) {
	defer close(m.stopped)
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-m.quit:
			return
		case <-tick.C:
			m.pressure.Samples = append(m.pressure.Samples, m.sample(ctx))
		}
	}
}

// sample asks all workers. It takes the largest value for memory, and the sum for the other figures.
func (m *monitoredFleet) sample(ctx context.Context) moment {
	s := moment{Second: time.Since(m.began).Seconds(), Outputs: m.reader.progress()}
	for _, w := range m.crew {
		_, text := m.get(ctx, w, "/metrics")
		figure := func(name string) float64 { n, _ := metric(text, name); return n }
		s.RSSMiB = max(s.RSSMiB, w.residentMiB())
		s.Held = max(s.Held, figure("statefun_worker_read_budget_used_bytes")/(1<<20))
		s.InFlight += figure("statefun_worker_in_flight_calls")
		s.Pending += figure(pendingMetric)
		s.Parked += figure("statefun_worker_parked_addresses")
	}
	return s
}

// residentMiB returns the worker's current resident memory, or 0 if the system does not report it.
func (w *worker) residentMiB() float64 {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", w.process.PID()))
	if err != nil {
		return 0
	}
	for line := range strings.Lines(string(b)) {
		if rest, ok := strings.CutPrefix(line, "VmRSS:"); ok {
			kib, _ := strconv.ParseFloat(strings.TrimSuffix(strings.TrimSpace(rest), " kB"), 64)
			return kib / 1024
		}
	}
	return 0
}

// finish stops sampling and reading, and returns the result so far.
func (m *monitoredFleet) finish(inputs int) result {
	close(m.quit)
	<-m.stopped
	m.reader.finish()
	return result{Inputs: inputs, Problems: m.reader.problems(), PeakRSSMiB: m.pressure.most(func(s moment) float64 { return s.RSSMiB }), Pressure: &m.pressure}
}

// end stops everything; it may be called after finish or without it.
func (m *monitoredFleet) end() error {
	select {
	case <-m.quit:
	default:
		close(m.quit)
		<-m.stopped
	}
	return m.fleet.end()
}
