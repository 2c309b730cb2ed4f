// Package cron reads cron expressions of five fields, and computes their times in a time zone. It has no clock and starts nothing.
//
// An expression names times of the zone's wall clock, which skips some times and repeats others:
//
//   - A skipped time fires at the end of the gap. Several skipped times fire there once, together with the time at which the gap ends.
//   - A repeated time fires the first time only, unless the expression has every hour.
package cron

import (
	"math/bits"
	"time"
)

// Times are the times of one expression in one zone. They never change, so goroutines can share them.
type Times struct {
	minutes, hours, days, months, weekdays set
	// eitherDay says that a date needs only one of days and weekdays.
	eitherDay  bool
	zone       *time.Location
	expression string
}

// A set has a bit for each value of a field.
type set uint64

func (s set) has(value int) bool { return s>>value&1 != 0 }

// first returns the lowest value that is not below from.
func (s set) first(from int) (value int, ok bool) {
	rest := uint64(s >> from)
	return from + bits.TrailingZeros64(rest), rest != 0
}

const (
	everyHour    set = 1<<24 - 1
	everyDay     set = 1<<32 - 2
	everyWeekday set = 1<<(sunday+1) - 1

	minute = 60
	hour   = 60 * minute
	day    = 24 * hour
)

// EitherDay reports whether the expression restricts both the day of the month and the day of the week. As in cron, it fires on a date that
// has one of the two.
func (t *Times) EitherDay() bool { return t.eitherDay }

// Rule names the times for a stored position: all versions compute the same times for the same rule. The rule is the expression and the zone,
// except that "0 3 */1 * mon" becomes "0 3 * * mon", because stored positions under the first name were planned with a time on every day.
func (t *Times) Rule() string { return t.expression + " " + t.zone.String() }

// Next returns the first time that is strictly after the given one, in the zone. There always is one, because Parse refuses an expression that
// never fires. Next allocates nothing, so a caller may count millions of times with it.
func (t *Times) Next(after time.Time) time.Time {
	from := after.Unix() + 1
	for {
		// The zone has one offset from start to end, so the wall clock runs evenly there.
		at := time.Unix(from, 0).In(t.zone)
		start, end := at.ZoneBounds()
		offset := offsetOf(at)
		earliest := from + offset
		if !start.IsZero() {
			wallBefore := start.Unix() + offsetOf(start.Add(-time.Second))
			if from == start.Unix() && t.nextOnWall(wallBefore) < earliest {
				return at
			}
			if t.hours != everyHour {
				earliest = max(earliest, wallBefore)
			}
		}
		next := t.nextOnWall(earliest) - offset
		from = endAfter(end.Unix(), from)
		if end.IsZero() || next < from {
			return time.Unix(next, 0).In(t.zone)
		}
	}
}

// endAfter corrects the end of a zone's offset. Where Go computes a zone from its rule, it ends a leap year a day early, and on that last
// day returns an end that has passed. No zone changes its clock on that day.
func endAfter(end, from int64) int64 {
	if end <= from {
		return end + day
	}
	return end
}

func offsetOf(at time.Time) int64 {
	_, offset := at.Zone()
	return int64(offset)
}

// nextOnWall returns the first time of the expression that is not before from. Both are readings of the wall clock, as seconds since 1970.
func (t *Times) nextOnWall(from int64) int64 {
	at := time.Unix(from+minute-1, 0).UTC()
	h, m, s := at.Clock()
	midnight := at.Unix() - int64(h*hour+m*minute+s)
	for ; ; midnight, h, m = midnight+day, 0, 0 {
		if !t.hasDate(time.Unix(midnight, 0).UTC()) {
			continue
		}
		if later, ok := t.minutes.first(m); ok && t.hours.has(h) {
			return midnight + int64(h*hour+later*minute)
		}
		if later, ok := t.hours.first(h + 1); ok {
			first, _ := t.minutes.first(0)
			return midnight + int64(later*hour+first*minute)
		}
	}
}

func (t *Times) hasDate(date time.Time) bool {
	_, month, dayOfMonth := date.Date()
	inDays, inWeekdays := t.days.has(dayOfMonth), t.weekdays.has(int(date.Weekday()))
	return t.months.has(int(month)) && (inDays && inWeekdays || t.eitherDay && (inDays || inWeekdays))
}
