package sftest

import (
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/cron"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/plan"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

// A schedule is an sf.Cron.
type schedule struct {
	module.Schedule
	times  *cron.Times
	next   time.Time   // zero if there is no further time
	held   []time.Time // the times that have passed during an outage
	missed int64       // since the last tick
}

// Now is the time of the kit's clock.
func (k *Kit) Now() time.Time { return k.harness.Now() }

// Advance turns the clock on. Timers fire, schedules tick and states expire on the way, each at its time.
func (k *Kit) Advance(d time.Duration) {
	k.t.Helper()
	if d < 0 || d > 0 && d < time.Millisecond {
		k.fatalf("cannot advance by %s: the clock goes forward in milliseconds, as with 5 * time.Second", d)
	}
	for end := k.Now().Add(d); ; {
		// A timer may begin a step, or publish to a topic that the application reads. The kit then stops at each one.
		stop := end
		if next, found := statefuntest.NextEvent(k.harness); found && !k.isDown && (len(k.app.Steps) > 0 || k.readsOwnOutput()) && next.Before(stop) {
			stop = next
		}
		for _, s := range k.schedules {
			if !s.next.IsZero() && s.next.Before(stop) {
				stop = s.next
			}
		}
		k.failed(k.harness.TryAdvance(max(stop.Sub(k.Now()), 0)))
		k.settle()
		k.tickDue()
		if stop.Equal(end) {
			return
		}
	}
}

func (k *Kit) readsOwnOutput() bool {
	return slices.ContainsFunc(k.app.Outputs, func(o *plan.Output) bool { return k.decoders[o.Topic] != nil })
}

func (k *Kit) startSchedules() {
	for _, s := range k.schedules {
		s.next = s.times.Next(k.Now())
	}
}

func (k *Kit) tickDue() {
	k.t.Helper()
	for _, s := range k.schedules {
		if s.next.IsZero() || s.next.After(k.Now()) {
			continue
		}
		planned := s.next
		s.next = s.times.Next(planned)
		if k.isDown {
			s.held = append(s.held, planned)
		} else {
			k.tick(s, planned)
		}
	}
}

func (k *Kit) tick(s *schedule, planned time.Time) {
	k.t.Helper()
	tick := statefun.TickType.Of(sf.Tick{Schedule: s.ID.String(), Time: planned, Missed: s.missed})
	s.missed = 0
	k.deliver(statefuntest.WireMessage{Target: protocol.Address{Type: s.Function, ID: s.To}, Argument: k.identified(tick, planned)})
}

// Outage plays a stop of all workers. While meanwhile runs, records wait in their topics, and
// [Kit.Advance] delivers nothing. Then the backlog is delivered as a worker does it, in the
// application's BacklogOrder.
//
// With sf.ByTime, the time of an address that awaits a service, a step or a function in its sf.TimesOut
// advances only as the clock does. So a part of the backlog may wait until the test answers, or calls Advance.
func (k *Kit) Outage(meanwhile func()) {
	k.t.Helper()
	if k.isDown {
		k.fatalf("the workers are down already")
	}
	k.harness.Outage(func() {
		defer func() { k.isDown = false }()
		k.isDown = true
		meanwhile()
	})
	k.settle()
	for _, s := range k.schedules {
		k.catchUp(s)
	}
}

// onTimeFor is how long after its time a worker does not count a tick as missed.
const onTimeFor = time.Minute

func (k *Kit) catchUp(s *schedule) {
	k.t.Helper()
	held := s.held
	s.held = nil
	for i, planned := range held {
		isLast, isOnTime := i == len(held)-1, k.Now().Sub(planned) < onTimeFor
		if s.Missed == module.MissedAll || isLast && (s.Missed != module.MissedNone || isOnTime) {
			k.tick(s, planned)
		} else {
			s.missed++
		}
	}
}
