package health

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

// The pauses before stopped work is tried again. An attempt may write to the changelog, and most causes last until a person has acted.
const (
	firstStopPause   = time.Second
	longestStopPause = 15 * time.Second
)

// Part is a part of a worker's work that can stop alone: a Partition, a Topic, a Discovery or a Standby.
type Part = fmt.Stringer

// Partition is a partition of the application that the worker owns.
type Partition int32

// String names the part in a sentence.
func (p Partition) String() string { return fmt.Sprintf("partition %d", int32(p)) }

// Topic is the reading of a topic, by the name of its sources.
type Topic string

// String names the part in a sentence.
func (t Topic) String() string { return "the reading of topic " + string(t) }

// Discovery is the start of new sources. It has the id of an ingress on another cluster, and is empty for the application's cluster.
type Discovery string

// String names the part in a sentence.
func (d Discovery) String() string {
	if d == "" {
		return "the reading of new ingress partitions"
	}
	return "ingress " + string(d)
}

// Standby is the worker's copy of a partition that another worker owns.
type Standby int32

// String names the part in a sentence.
func (s Standby) String() string { return fmt.Sprintf("the standby of partition %d", int32(s)) }

// Stops lists the parts of a worker's work that an error has stopped while the rest goes on.
type Stops struct {
	log     *slog.Logger
	changed func()
	all     map[Part]stop
}

type stop struct {
	why            string
	since, retryAt time.Time
	failures       int
}

// NewStops returns an empty list. It calls changed when the result of Why may have changed.
func NewStops(log *slog.Logger, changed func()) *Stops {
	return &Stops{log: log, changed: changed, all: map[Part]stop{}}
}

// Stop notes that a part has failed, perhaps again. The same error is logged once.
func (s *Stops) Stop(part Part, err error, now time.Time) {
	before := s.all[part]
	failures := before.failures + 1
	s.all[part] = stop{err.Error(), cmp.Or(before.since, now), now.Add(backoff.After(failures, firstStopPause, longestStopPause)), failures}
	if before.why != err.Error() {
		s.log.Error("work is stopped until its cause is removed", "what", part.String(), "error", err)
		s.changed()
	}
}

// Resume notes that a part works, whether or not it was stopped.
func (s *Stops) Resume(part Part) {
	if s.Has(part) {
		s.log.Info("work that was stopped goes on", "what", part.String())
		s.Forget(part)
	}
}

// Forget notes that a part is no longer the work of this worker.
func (s *Stops) Forget(part Part) {
	if s.Has(part) {
		delete(s.all, part)
		s.changed()
	}
}

// Has reports whether a part is stopped. A part stays so while it is tried again.
func (s *Stops) Has(part Part) bool { return s.all[part].failures > 0 }

// Due reports whether a part may be tried now: it is not stopped, or its pause is over.
func (s *Stops) Due(part Part, now time.Time) bool { return !now.Before(s.all[part].retryAt) }

// Parts returns the stopped parts in the order of their names.
func (s *Stops) Parts() []Part {
	return slices.SortedFunc(maps.Keys(s.all), func(a, b Part) int { return cmp.Compare(a.String(), b.String()) })
}

// Why describes the first stop in the words of readiness, or returns "". A standby does not count, because no record waits for it.
func (s *Stops) Why() string {
	for _, part := range s.Parts() {
		if _, standby := part.(Standby); !standby {
			return fmt.Sprintf("%s is stopped: %s", part, s.all[part].why)
		}
	}
	return ""
}

// Hindrances lists all stops for operators.
func (s *Stops) Hindrances(worker string) (list []control.Hindrance) {
	for _, part := range s.Parts() {
		advice := "Do what the error says; the worker tries again by itself, and needs a restart only to get a flag"
		if _, standby := part.(Standby); standby {
			advice = "Do what the error says, and restart this worker"
		}
		one := s.all[part]
		list = append(list, control.Hindrance{
			Kind: control.HindranceStopped, What: fmt.Sprintf("%s is stopped on worker %s", part, worker), Why: one.why, Since: &one.since, Advice: advice,
		})
	}
	return list
}
