package horizon

import (
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/task/timers"
)

// arrivalOrder keeps timers and expiry behind the horizons. Records do not wait for it.
type arrivalOrder struct {
	*assignment
	progress *progress
	stalls   *stalls
	prover   *prover
	ways     *ways

	readAheadAt time.Time // when the next messages of the tasks were read last
	dueSoon     time.Time // until then a message is about to be due
	expired     bool      // a state had expired when the tasks were last told of the horizons
}

// horizon returns the last proven moment of a lane, or the present if that moment is recent.
func (o *arrivalOrder) horizon(number int, partition int32, nowMillis int64) timers.Horizon {
	l := o.lanes[number]
	if !l.checked {
		o.prover.complete(l)
		l.checked, l.usedAt = true, o.now
		l.open = l.proven != nil && o.now.Sub(l.proven.at) <= Margin && !o.isBehind(l)
	}
	switch {
	case l.open:
		return timers.Open(nowMillis)
	case l.proven == nil:
		return timers.Horizon{}
	}
	return timers.Horizon{Millis: o.millisOf(l.proven, nowMillis), Seq: l.proven.seqs[partition]}
}

// millisOf returns the time of a moment by its age on the monotonic clock, so that a wall clock
// which is set back lets nothing pass.
func (o *arrivalOrder) millisOf(m *moment, nowMillis int64) int64 {
	return time.UnixMilli(nowMillis).Add(-o.now.Sub(m.at)).UnixMilli()
}

// readAhead finds the lanes whose messages are about to be due.
func (o *arrivalOrder) readAhead(again time.Time) (time.Time, error) {
	next := o.readAheadAt.Add(lookEvery)
	for _, t := range o.tasks {
		due, is := t.Timers.NextDue()
		switch from := time.UnixMilli(due).Add(-lead); {
		case !is:
			continue
		case from.After(o.now):
			again = earlier(again, from)
			continue
		case next.After(o.now):
			again = earlier(again, next)
			continue
		}
		fn, is, err := t.Timers.Upcoming(o.now.Add(lead).UnixMilli())
		if err != nil {
			return again, err
		}
		o.readAheadAt, again = o.now, earlier(again, o.now.Add(lookEvery))
		if is {
			o.ways.noteTimers(fn)
			o.lanes[o.Lane(fn)].usedAt, o.dueSoon = o.now, o.now.Add(lookEvery)
		}
	}
	return again, nil
}
