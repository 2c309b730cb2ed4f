package outbox

import (
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

// counts tells whether the rows of a target count for the limits: those of a target that the module does not have wait for the module, and a
// target that carries its rows itself has a limit of its own.
func (o *Partitions) counts(target string) bool {
	to, known := o.Destinations[target]
	return known && to.Taken == nil && to.NewDeliverer == nil
}

// target opens a target when it is first needed; nil: the module does not have it.
func (o *Partitions) target(name string) (Target, error) {
	if t := o.targets[name]; t != nil {
		return t, nil
	}
	to, known := o.Destinations[name]
	if !known {
		if !o.missing[name] {
			o.missing[name] = true
			o.Log.Error("the outbox has rows for an egress that is not in the module: they are kept until the module has it again", "egress", name)
		}
		return nil, nil
	}
	t, err := to.Open()
	if err == nil {
		o.targets[name] = t
	}
	return t, err
}

// Stop ends all deliveries, when the worker stops: what is delivered from then on could not be noted.
func (o *Partitions) Stop() {
	o.stopping = true
	for _, p := range o.open {
		p.end()
	}
}

// Close closes the targets, when nothing is delivered any more.
func (o *Partitions) Close() {
	for _, t := range o.targets {
		if k, is := t.(*Kafka); is {
			k.client.Close()
		}
	}
}

// Waiting is how many rows wait for targets that there are.
func (o *Partitions) Waiting() (rows int) {
	for _, p := range o.open {
		for name, b := range p.boxes {
			if _, known := o.Destinations[name]; known {
				rows += b.rows
			}
		}
	}
	return rows
}

// Full reports whether so much waits that reading ingresses has to wait too: this part of the limits.
func (o *Partitions) Full(part float64) bool {
	return float64(o.held.rows) >= part*float64(o.MostRows) || float64(o.held.bytes) >= part*float64(o.MostBytes)
}

// Fullest finds the target for which most bytes wait.
func (o *Partitions) Fullest() (target string, bytes int64) {
	sums := map[string]int64{}
	for _, p := range o.open {
		for name, b := range p.boxes {
			sums[name] += b.bytes
			if sums[name] > bytes && o.counts(name) {
				target, bytes = name, sums[name]
			}
		}
	}
	return target, bytes
}

// sums adds up what waits for each target, and finds when its oldest row was put.
func (o *Partitions) sums() (all map[string]waiting, oldest map[string]time.Time) {
	all, oldest = map[string]waiting{}, map[string]time.Time{}
	for _, p := range o.open {
		for name, b := range p.boxes {
			all[name] = waiting{all[name].rows + b.rows, all[name].bytes + b.bytes}
			if since, waits := b.oldest(); waits && (oldest[name].IsZero() || since.Before(oldest[name])) {
				oldest[name] = since
			}
		}
	}
	return all, oldest
}

// Backlog lists the egresses and sinks for which rows wait. Records that the application's own topics refuse are shown with their partitions.
func (o *Partitions) Backlog() (list []control.EgressBacklog) {
	all, oldest := o.sums()
	for name, h := range all {
		one := control.EgressBacklog{Egress: name, Kind: control.EgressRecords, Waiting: h.rows}
		switch to, known := o.Destinations[name]; {
		case h.rows == 0, to.Taken != nil:
			continue
		case !known:
			one.Kind = control.EgressRemoved
		case to.NewDeliverer != nil:
			one.Kind = control.EgressHTTP
		}
		if since, known := oldest[name]; known {
			one.Oldest = &since
		}
		list = append(list, one)
	}
	return list
}

// Measure sets the gauges of what waits.
func (o *Partitions) Measure(now time.Time) {
	all, oldest := o.sums()
	for name, to := range o.Destinations {
		if _, has := all[name]; !has && (to.Shown || o.targets[name] != nil) {
			all[name] = waiting{}
		}
	}
	for name, h := range all {
		age := 0.0
		if since := oldest[name]; !since.IsZero() {
			age = max(now.Sub(since).Seconds(), 0)
		}
		o.Metrics.Rows.WithLabelValues(name).Set(float64(h.rows))
		o.Metrics.Bytes.WithLabelValues(name).Set(float64(h.bytes))
		o.Metrics.Age.WithLabelValues(name).Set(age)
	}
}
