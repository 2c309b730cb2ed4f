package protocol

import (
	"strconv"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/protofield"
)

// StatedTime returns the time that the headers of an encoded TypedValue give their message, in
// milliseconds since 1970: the time for which it was sent, or else the timestamp of its record.
// A number outside the years 1970 to 9999 is no time.
func StatedTime(argument []byte) (millis int64, stated bool) {
	for len(argument) > 0 {
		f, rest, err := protofield.Next(argument)
		if err != nil {
			break
		}
		argument = rest
		var h KafkaHeader
		if !f.IsBytes(metadataField) || parseKafkaHeader(f.Value, &h) != nil || h.Key != SentKey && (h.Key != TimestampKey || stated) {
			continue
		}
		if n, err := strconv.ParseUint(string(h.Value), 10, 64); err == nil && n <= lastDue {
			millis, stated = int64(n), true
		}
	}
	return millis, stated
}
