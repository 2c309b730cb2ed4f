package protocol

import (
	"strings"
	"time"
)

// ParseZonedTime reads a time with its zone that a person or another program has written. Beside
// RFC 3339, it takes what Python, Java, Go and databases print: a space before the time or the zone,
// no seconds, an offset such as +0100 or +01, and UTC. Other names of zones are ambiguous.
func ParseZonedTime(text string) (at time.Time, ok bool) {
	text = strings.ToUpper(text)
	for _, clock := range []string{"T15:04:05", " 15:04:05", "T15:04", " 15:04"} { // Parse also takes a fraction of a second.
		for _, zone := range []string{"Z07:00", "Z0700", "Z07", " Z07:00", " Z0700", " Z07", " UTC", " +0000 UTC"} {
			if at, err := time.Parse(time.DateOnly+clock+zone, text); err == nil {
				return at, true
			}
		}
	}
	return time.Time{}, false
}
