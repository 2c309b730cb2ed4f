package rehearsal

import (
	"encoding/json"
	"strconv"
	"time"
)

// clockSlack is how far the clock of a function may be from that of its caller. It also covers times that are cut to the minute.
const clockSlack = 90 * time.Second

// layouts are the usual forms of a time in a text, with how long such a time lasts. The parser takes fractions of a second without being told.
var layouts = map[string]time.Duration{
	time.RFC3339: 0, "2006-01-02T15:04:05Z0700": 0, "2006-01-02T15:04Z07:00": 0, "2006-01-02 15:04:05Z07:00": 0, time.RFC1123: 0, time.RFC1123Z: 0,
	"2006-01-02T15:04:05": 0, "2006-01-02T15:04": 0, time.DateTime: 0, "2006-01-02 15:04": 0, time.DateOnly: 24 * time.Hour,
}

// bothTellTheTime reports whether two leaves are the times of their calls, in the same form. Two runs do not show such noise if the
// time is coarser than the pause between them.
func bothTellTheTime(before, now any, then, again *result) bool {
	a, b := leafText(before), leafText(now)
	if a == "" || b == "" || len(a) > 40 || len(b) > 40 || then.began.IsZero() {
		return false
	}
	for _, unit := range []time.Duration{time.Second, time.Millisecond, time.Microsecond, time.Nanosecond} {
		if then.isAtNumber(a, unit) && again.isAtNumber(b, unit) {
			return true
		}
	}
	for layout, lasts := range layouts {
		if then.isAtText(a, layout, lasts) && again.isAtText(b, layout, lasts) {
			return true
		}
	}
	return false
}

func leafText(leaf any) string {
	switch v := leaf.(type) {
	case text:
		return string(v)
	case string:
		return v
	case json.Number:
		return string(v)
	}
	return ""
}

// isAtNumber reports whether a number is the time of the call, in units since 1970.
func (r *result) isAtNumber(number string, unit time.Duration) bool {
	n, err := strconv.ParseFloat(number, 64)
	nanos := n * float64(unit)
	return err == nil && nanos > 0 && nanos < 1<<62 && r.isAt(time.Unix(0, int64(nanos)), 0)
}

// isAtText reports whether a text is the time of the call. One without a zone may be in UTC, or in the zone of this machine.
func (r *result) isAtText(s, layout string, lasts time.Duration) bool {
	for _, zone := range []*time.Location{time.UTC, time.Local} {
		if t, err := time.ParseInLocation(layout, s, zone); err == nil && r.isAt(t, lasts) {
			return true
		}
	}
	return false
}

func (r *result) isAt(t time.Time, lasts time.Duration) bool {
	return t.Before(r.ended.Add(clockSlack)) && t.Add(lasts).After(r.began.Add(-clockSlack))
}
