package horizon

import (
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// watchExpiry tells the tasks up to when their lanes are settled, and finds the lanes whose state
// has expired by the clock. The sweep waits for the horizons of those. It returns when the next
// state expires, if that is before latest.
func (o *arrivalOrder) watchExpiry(latest time.Time) (again time.Time) {
	now, expired := o.now.UnixMilli(), false
	for _, t := range o.tasks {
		switch at, is := t.States.NextExpiry(); {
		case is && at <= now:
			expired = true
		case is:
			latest = earlier(latest, time.UnixMilli(at))
		}
	}
	if expired == o.expired && o.now.Sub(o.prover.settledAt) < lookEvery {
		return latest
	}
	for number, l := range o.horizons {
		l.expires = false
		o.prover.complete(&l.series)
		l.upTo = o.onwardUpTo(l)
		for i := 0; i < len(o.tasks) && l.proven != nil; i++ {
			o.tasks[i].Ordering.Settle(number, min(o.millisOf(l.proven, now), l.upTo))
		}
	}
	for i := 0; i < len(o.tasks) && expired; i++ {
		o.tasks[i].States.Expiring(func(fn protocol.TypeName) { o.horizons[o.Lane(fn)].expires = true })
	}
	o.prover.settledAt, o.expired = o.now, expired
	return latest
}
