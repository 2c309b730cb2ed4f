package lenient

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/plainjson"
)

// isoTime has the parts of a time as ISO 8601 and its relatives write it: date, hour and minute, second, hours and minutes of the offset.
// Java leaves out a second of 0 and adds the name of the zone, and Python may put a space after the date.
var isoTime = regexp.MustCompile(`^(\d{4}-\d\d-\d\d)(?:[Tt ](\d\d:\d\d)(:\d\d(?:\.\d{1,9})?)?(?:(?:[Zz]|([+-]\d\d)(?::?(\d\d))?)(?:\[[^\]]+\])?)?)?$`)

// setTime reads a date or a time. Without an offset it is in UTC, which is how Go writes a time that belongs to no zone.
func setTime(t *time.Time, text []byte) error {
	defer plainjson.DropLocalZone(t)
	if t.UnmarshalText(text) == nil {
		return nil
	}
	if parts := isoTime.FindStringSubmatch(string(text)); parts != nil {
		zone := "Z"
		if parts[4] != "" {
			zone = parts[4] + ":" + cmp.Or(parts[5], "00")
		}
		return t.UnmarshalText([]byte(parts[1] + "T" + cmp.Or(parts[2], "00:00") + cmp.Or(parts[3], ":00") + zone))
	}
	ofDay, is := timeOfDay(string(text))
	if !is {
		return fmt.Errorf("%.40q is not a time such as 2026-02-01T04:15:00Z", text)
	}
	*t = ofDay
	return nil
}

// timeOfDay reads 04:15:00.250, or Java's 04:15.
func timeOfDay(text string) (time.Time, bool) {
	if len(text) == len("04:15") {
		text += ":00"
	}
	t, err := time.Parse(time.TimeOnly, text)
	return t, err == nil
}

// setTimeFromParts reads a google.type.Date, or the array in which Jackson writes a date with or without a time. A year must have four digits,
// because Jackson writes a time of day as an array too.
func setTimeFromParts(t *time.Time, value []byte) error {
	var parts []int
	var date map[string]int
	if json.Unmarshal(value, &date) == nil && len(date) == 3 {
		parts = []int{date["year"], date["month"], date["day"]}
	} else if json.Unmarshal(value, &parts) != nil {
		parts = nil
	}
	if n := len(parts); n == 3 || n >= 5 && n <= 7 {
		p := append(parts, 0, 0, 0, 0)
		if p[6] < 1e9 && t.UnmarshalText(fmt.Appendf(nil, "%d-%02d-%02dT%02d:%02d:%02d.%09dZ", p[0], p[1], p[2], p[3], p[4], p[5], p[6])) == nil {
			return nil
		}
	}
	return fmt.Errorf("%.60s is not a time such as \"2026-02-01T04:15:00Z\" or [2026,2,1]", value)
}

// isoDuration has the sign, days, hours, minutes and seconds of a duration of ISO 8601. Java gives each part of a negative one a sign.
var isoDuration = regexp.MustCompile(`^(-?)P(?:0Y0M)?(?:(-?\d{1,6})D)?(?:T(-?\d+H)?(-?\d+M)?(-?\d+(?:\.\d{1,9})?S)?)?$`)

// parseISODuration reads P1DT1.5S. Months and years have no fixed length.
func parseISODuration(text string) (sum time.Duration, is bool) {
	parts := isoDuration.FindStringSubmatch(text)
	if parts == nil || strings.HasSuffix(text, "P") || strings.HasSuffix(text, "T") {
		return 0, false
	}
	days, _ := strconv.Atoi(parts[2]) // 0 without days
	parts[2] = strconv.Itoa(24*days) + "h"
	for _, part := range parts[2:] {
		// Each part gets the sign of the whole, because the smallest duration has no positive twin.
		d, err := time.ParseDuration(strings.TrimPrefix(parts[1]+strings.ToLower(cmp.Or(part, "0")), "--"))
		if err != nil || d > 0 && sum > math.MaxInt64-d || d < 0 && sum < math.MinInt64-d {
			return 0, false
		}
		sum += d
	}
	return sum, true
}

// clockDuration has the parts of Python's "-1 day, 23:59:59", whose sign is that of its days, and of .NET's "-1.02:03:04".
var clockDuration = regexp.MustCompile(`^(?:(-?\d+) days?, |(-?)(?:(\d+)\.)?)(\d+):([0-5]\d):([0-5]\d(?:\.\d+)?)$`)

// clockAsISO gives such a duration as ISO 8601 writes it, and any other text as it is.
func clockAsISO(text string) string {
	parts := clockDuration.FindStringSubmatch(text)
	if parts == nil {
		return text
	}
	return fmt.Sprintf("%sP%sDT%sH%sM%sS", parts[2], cmp.Or(parts[1], parts[3], "0"), parts[4], parts[5], parts[6])
}

// setDuration reads nanoseconds, Protobuf's 1.5s, Go's 1h30m, PT1.5S and 26:30:00. A time of day gives the time since midnight. A number such as 5.0 is
// refused, because Jackson and Python write seconds in that way.
func setDuration(v reflect.Value, text string) error {
	if isPlain(text) {
		_, err := setWhole(v, text)
		return err
	}
	if d, err := time.ParseDuration(text); err == nil {
		v.SetInt(int64(d))
	} else if d, is := parseISODuration(clockAsISO(text)); is {
		v.SetInt(int64(d))
	} else if ofDay, is := timeOfDay(text); is {
		v.SetInt(int64(ofDay.Sub(ofDay.Truncate(24 * time.Hour))))
	} else {
		return fmt.Errorf("%.40q is not a duration of up to 292 years, such as \"1.5s\" or \"PT1.5S\"", text)
	}
	return nil
}
