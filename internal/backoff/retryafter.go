package backoff

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// firstTimestamp is the number of seconds from which a server means a Unix time instead of a duration. It is a time in the year 2001.
const firstTimestamp = 1e9

var decimal = regexp.MustCompile(`^[0-9]+(\.[0-9]+)?$`)

var dateLayouts = []string{time.RFC1123, time.RFC1123Z, time.RFC850, time.ANSIC, time.RFC3339}

// ParseRetryAfter returns the pause that a Retry-After header asks for (RFC 9110, section 10.2.3), or a header like it that counts in
// another unit. The value is a number of units, which may have a fraction, a Unix time in seconds or milliseconds, or a date; for any
// other value ok is false. The pause is longest at most, because a server with a wrong clock must not stop its client for a year.
func ParseRetryAfter(value string, unit time.Duration, now time.Time, longest time.Duration) (pause time.Duration, ok bool) {
	if value == "" {
		return 0, false
	}
	first, _, _ := strings.Cut(value, ",") // a proxy may have added its own value
	if decimal.MatchString(first) {
		number, _ := strconv.ParseFloat(first, 64) // a number that is too large is infinite
		seconds := number * unit.Seconds()
		if seconds >= 1000*firstTimestamp {
			seconds /= 1000
		}
		if seconds >= firstTimestamp {
			seconds -= float64(now.UnixMilli()) / 1000
		}
		return time.Duration(min(max(seconds, 0), longest.Seconds()) * float64(time.Second)).Round(time.Millisecond), true
	}
	for _, layout := range dateLayouts {
		if at, err := time.Parse(layout, value); err == nil {
			return min(max(at.Sub(now), 0), longest), true
		}
	}
	return 0, false
}

// Asked reads the pauses in the headers of an answer, where 0 stands for none. The first is that of Retry-After, or of the more exact headers that
// Azure and OpenAI send with it. The second lasts until a quota that is used up is renewed, as GitHub, Okta and others tell it.
func Asked(header func(name string) string, now time.Time, longest time.Duration) (retryAfter, quotaReset time.Duration) {
	for _, layout := range dateLayouts {
		if theirs, err := time.Parse(layout, header("Date")); err == nil && now.Sub(theirs).Abs() > 2*time.Second {
			now = theirs // the server names times by its own clock
		}
	}
	read := func(name string, unit time.Duration) time.Duration {
		pause, _ := ParseRetryAfter(header(name), unit, now, longest)
		return pause
	}
	retryAfter = cmp.Or(read("Retry-After-Ms", time.Millisecond), read("X-Ms-Retry-After-Ms", time.Millisecond), read("Retry-After", time.Second))
	for _, prefix := range []string{"X-Ratelimit-", "X-Rate-Limit-", "Ratelimit-"} {
		if header(prefix+"Reset") != "" && header(prefix+"Remaining") == "0" {
			return retryAfter, max(read(prefix+"Reset", time.Second), time.Second) // the time is rounded, and may just be over
		}
	}
	return retryAfter, 0
}
