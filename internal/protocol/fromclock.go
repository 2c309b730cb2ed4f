package protocol

import (
	"bytes"
	"strconv"
	"time"
)

// FromClockKey is the header of a delayed message whose delay counts from the end of the call, also with
// backlogOrder: time. Its value is 1. The header is meant for the worker, which does not deliver it.
const FromClockKey = "statefun.kafka/from-clock"

// CutFromClock returns an encoded TypedValue without the header FromClockKey, and whether it had one.
func CutFromClock(argument []byte) (rest []byte, found bool) {
	if !bytes.Contains(argument, []byte(FromClockKey)) { // Few messages have it, and a search is faster than parsing.
		return argument, false
	}
	rest = WithoutMetadata(argument, FromClockKey)
	return rest, len(rest) < len(argument)
}

// WithTime returns a copy of an encoded TypedValue that states another time for its message.
func WithTime(argument []byte, at time.Time) []byte {
	rest := WithoutMetadata(WithoutMetadata(argument, SentKey), MicrosKey)
	return AppendMetadata(rest[:len(rest):len(rest)], KafkaHeader{Key: SentKey, Value: strconv.AppendInt(nil, at.UnixMilli(), 10)})
}
