package protocol

import (
	"fmt"
	"strconv"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/protofield"
)

// DueKey is the header that gives a delayed message a date, in milliseconds since 1970 and in decimal digits. The date replaces the delay, which
// an SDK sets too, for runtimes that do not know the header. The header is meant for the worker, which does not deliver it.
const DueKey = "statefun.kafka/due"

// MicrosKey is the header in which the Python SDK keeps the time of a message that is no whole millisecond, in microseconds since 1970.
const MicrosKey = "statefun.kafka/micros"

// OwnKey is the header with which the Python SDK marks a message that the class of its receiver has written.
const OwnKey = "statefun.kafka/own"

// lastDue is the last millisecond of the year 9999, after which a time has no form in JSON or in Python.
const lastDue = 253_402_300_799_999

// DueTime returns the date that a message for a time gets. It is rounded up to a millisecond, so that the message is never early.
func DueTime(at time.Time) (time.Time, error) {
	due := at.Add(time.Millisecond - 1).Truncate(time.Millisecond)
	if due.Before(time.UnixMilli(0)) || due.After(time.UnixMilli(lastDue)) {
		return time.Time{}, fmt.Errorf("the date %s is not within the years 1970 to 9999 in UTC", at.Format(time.RFC3339Nano))
	}
	return due, nil
}

// WithDue returns an encoded TypedValue with a date from DueTime. The date is also the time for which the message is sent, and replaces
// the times that a passed-on message has. WithDue may append to argument.
func WithDue(argument []byte, due time.Time) []byte {
	millis := strconv.AppendInt(nil, due.UnixMilli(), 10)
	return appendMetadata(WithoutMetadata(WithoutMetadata(argument, DueKey), SentKey), []KafkaHeader{{Key: SentKey, Value: millis}, {Key: DueKey, Value: millis}})
}

// DueOf returns the date of an encoded TypedValue, or the zero time if it has none. What cannot be read as a header is no date.
func DueOf(argument []byte) (due time.Time, err error) {
	for len(argument) > 0 {
		f, rest, unreadable := protofield.Next(argument)
		if unreadable != nil {
			break
		}
		argument = rest
		var h KafkaHeader
		if !f.IsBytes(metadataField) || parseKafkaHeader(f.Value, &h) != nil || h.Key != DueKey {
			continue
		}
		if !due.IsZero() {
			return time.Time{}, fmt.Errorf("header %s is there twice: give the message one date", DueKey)
		}
		millis, err := strconv.ParseUint(string(h.Value), 10, 64)
		if err != nil || millis > lastDue {
			return time.Time{}, fmt.Errorf("header %s is %.40q: write milliseconds since 1970 in decimal digits, up to the year 9999", DueKey, h.Value)
		}
		due = time.UnixMilli(int64(millis)).UTC()
	}
	return due, nil //nolint:nilerr // unreadable bytes are no date, and whoever reads the value refuses them
}
