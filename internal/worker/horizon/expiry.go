package horizon

import (
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// watchExpiry tells the tasks up to when their lanes are settled, and finds the lanes whose state
// has expired by the clock. The sweep waits for the horizons of those. It returns when the next
// state expires, if that is before latest.
func (g *Gate) watchExpiry(latest time.Time) (again time.Time) {
	now, expired := g.now.UnixMilli(), false
	for _, t := range g.tasks {
		switch at, is := t.States.NextExpiry(); {
		case is && at <= now:
			expired = true
		case is:
			latest = earlier(latest, time.UnixMilli(at))
		}
	}
	if expired == g.expired && g.now.Sub(g.settledAt) < lookEvery {
		return latest
	}
	for number, l := range g.lanes {
		l.expires = false
		g.complete(l)
		for i := 0; i < len(g.tasks) && l.proven != nil; i++ {
			g.tasks[i].Ordering.Settle(number, g.millisOf(l.proven, now))
		}
	}
	for i := 0; i < len(g.tasks) && expired; i++ {
		g.tasks[i].States.Expiring(func(fn protocol.TypeName) { g.lanes[g.Lane(fn)].expires = true })
	}
	g.settledAt, g.expired = g.now, expired
	return latest
}
