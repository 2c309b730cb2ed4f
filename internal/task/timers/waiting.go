package timers

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task/eventtime"
	"github.com/statefun-kafka/statefun-kafka/internal/task/rows"
)

// This file answers what is still to come. A new place in which timers wait concerns each answer.

// NextDue returns when the next timer becomes due. It may have been cancelled.
func (s *Service) NextDue() (millis int64, is bool) { return s.upcoming.next() }

// Upcoming returns the function of the next timer, if that is due by the given time. It passes over some cancelled messages.
func (s *Service) Upcoming(byMillis int64) (fn protocol.TypeName, is bool, err error) {
	for range s.limits.Skipped {
		if at, is := s.upcoming.next(); !is || at > byMillis {
			break
		}
		m, live, err := s.Read(s.upcoming.near[0])
		if live || err != nil {
			return m.Message.Target.Type, live, err
		}
		if err := s.advance(); err != nil {
			return fn, false, err
		}
	}
	return fn, false, nil
}

// Holds reports whether timers wait for the horizon. TakeDue must then be called whenever a horizon may have moved.
func (s *Service) Holds() bool { return len(s.held) > 0 }

// HoldsLane is Holds for one lane.
func (s *Service) HoldsLane(lane int) bool { return s.heldIn(lane) != nil }

// HasWork reports whether TakeDue has more to do at once for messages that have waited.
func (s *Service) HasWork() bool {
	return len(s.byCount.free)+len(s.byCount.following) > 0 || slices.ContainsFunc(s.held, func(l *heldLane) bool {
		return l.pass != nil || l.missed || l.owesNotice(s.dueUpTo)
	})
}

// hasOverdue reports whether a timer may be unfired although TakeDue has come to it.
func (s *Service) hasOverdue() bool {
	return len(s.held) > 0 || len(s.byCount.listOf) > 0 || s.order.Rules().ByTime
}

// IsAhead reports whether a timer that is due may still come for an address of a lane.
// It leaves out the timers that are parked by time, among which a new one finds its place anyway.
func (s *Service) IsAhead(a protocol.Address, lane int, nowMillis int64) bool {
	at, is := s.upcoming.next()
	return is && at <= nowMillis || s.HoldsLane(lane) || len(s.byCount.free) > 0 || s.byCount.lists[a] != nil
}

// FiredUpTo returns the date before which the timers of a lane have fired or are parked. A parked timer
// counts only for its address, in EarliestParked, or one paused address would hold up all others.
func (s *Service) FiredUpTo(lane int) int64 {
	upTo := int64(math.MaxInt64)
	if at, is := s.upcoming.next(); is {
		upTo = at
	}
	switch l := s.heldIn(lane); {
	case l == nil:
		return upTo
	case l.pass != nil || l.missed:
		return eventtime.None
	default:
		return min(upTo, max(l.upTo.Millis, l.first.FireAt))
	}
}

// EarliestDue returns the date of the first timer or held message that waits in the order of arrival,
// or a later one of a timer that is not due. The timers of a worker's outage count as due at its end.
// It asks for the parked timers by their functions, and for the held ones by their lanes. A lane is
// notified if it holds a timer for another id. EarliestDue visits all addresses with parked timers.
func (s *Service) EarliestDue(parked func(protocol.TypeName) bool, held func(lane int, notified bool) bool) (int64, error) {
	date, err := s.earliestUnfired(parked, func(l *heldLane) bool { return held(l.lane, l.notified) })
	return max(date, s.barriers.since), err
}

func (s *Service) earliestUnfired(parked func(protocol.TypeName) bool, held func(*heldLane) bool) (int64, error) {
	earliest := s.upcoming.first().FireAt
	for a, l := range s.byCount.lists {
		if parked(a.Type) {
			earliest = min(earliest, l.timers[0].FireAt)
		}
	}
	for _, l := range s.held {
		if !held(l) {
			continue
		}
		date, err := s.nextOf(l)
		if err != nil {
			return 0, fmt.Errorf("partition %d: delayed message: %w", s.rows.Partition, err)
		}
		earliest = min(earliest, date)
	}
	return earliest, nil
}

// EarliestParked returns the earliest time among the parked timers of an address, or math.MaxInt64.
func (s *Service) EarliestParked(a protocol.Address) int64 {
	earliest := int64(math.MaxInt64)
	if sorted := s.byTime.of(a); len(sorted) > 0 {
		earliest = sorted[0].Time
	}
	for _, one := range s.byCount.of(a) {
		earliest = min(earliest, one.Time)
	}
	return earliest
}

// OldestDue returns the date of the oldest committed timer that is due and has not fired, or 0.
func (s *Service) OldestDue(nowMillis int64) (millis int64, err error) {
	from, end := s.firstUnfired(), Ref{FireAt: nowMillis + 1}
	if !from.before(end) {
		return 0, nil
	}
	err = s.rows.Store.Scan(from.key(), end.key(), 0, func(key, _ []byte) error {
		if s.rows.IsDeleted(key) {
			return nil
		}
		fireAt, _, fault := state.ParseTimerKey(key)
		millis = max(fireAt, eventtime.Unknown)
		return cmp.Or(fault, rows.ErrEnough)
	})
	if errors.Is(err, rows.ErrEnough) {
		return millis, nil
	}
	return 0, err
}

// firstUnfired returns a place before which all timers have fired. A scan from the very
// beginning would go over the deleted rows of those.
func (s *Service) firstUnfired() Ref {
	first := s.upcoming.first()
	for _, l := range s.held {
		first = firstOf(first, l.first)
		if l.pass != nil {
			first = firstOf(first, l.pass.first())
		}
	}
	for ref := range s.byCount.listOf {
		first = firstOf(first, ref)
	}
	for ref := range s.byTime.listOf {
		if ref.FireAt != messageDate {
			first = firstOf(first, ref)
		}
	}
	return first
}
