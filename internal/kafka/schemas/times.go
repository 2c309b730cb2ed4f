package schemas

import (
	"fmt"
	"strconv"
	"time"
)

const day = 24 * 60 * 60

// zoned and local are how times are read. As the layout has no fraction, any fraction is taken.
const (
	zoned = "2006-01-02T15:04:05Z07:00"
	local = "2006-01-02T15:04:05"
)

// appendTime appends what a number says about time; as a number if no date of four digits or no time of a day can say it.
func (t *avroType) appendTime(dst []byte, n int64) []byte {
	unit := power(t.scale)
	seconds, fraction := floor(n, unit)
	if t.kind == avroDate {
		seconds = n * day
	}
	const first, last = -62135596800, 253402300799 // years 1 to 9999
	if t.kind == avroTime && (seconds < 0 || seconds >= day) || seconds < first || seconds > last || t.kind == avroDate && n > last/day {
		return strconv.AppendInt(dst, n, 10)
	}
	dst = append(dst, '"')
	if t.kind != avroTime {
		year, month, date := time.Unix(seconds, 0).UTC().Date()
		dst = append(appendDigits(dst, int64(year), 4), '-')
		dst = appendPair(dst, uint8(month), '-')
		dst = appendDigits(dst, int64(date), 2)
	}
	if t.kind == avroDate {
		return append(dst, '"')
	}
	if t.kind != avroTime {
		dst = append(dst, 'T')
	}
	_, seconds = floor(seconds, day)
	dst = appendPair(dst, uint8(seconds/3600), ':')
	dst = appendPair(dst, uint8(seconds/60%60), ':')
	dst = appendPair(dst, uint8(seconds%60), '.')
	dst = appendDigits(dst, fraction, t.scale)
	if t.kind == avroTimestamp {
		dst = append(dst, 'Z')
	}
	return append(dst, '"')
}

// parseTime reads what appendTime writes, and times of any zone and fraction. What is finer than the type is cut off.
func (t *avroType) parseTime(text string) (int64, error) {
	layout, form := zoned, "2026-02-01T04:15:00.000Z"
	switch t.kind {
	case avroDate:
		layout, form = time.DateOnly, "2026-02-01"
	case avroTime:
		layout, form = time.TimeOnly, "04:15:00.000"
	case avroLocalTimestamp:
		layout, form = local, "2026-02-01T04:15:00.000"
	}
	at, err := time.Parse(layout, text)
	if err != nil {
		if _, err := time.Parse(local, text); err == nil && t.kind == avroTimestamp {
			form += ": it has no time zone"
		}
		return 0, fmt.Errorf("%.40q is not like %s", text, form)
	}
	seconds := at.Unix()
	switch t.kind {
	case avroDate:
		return seconds / day, nil // midnight
	case avroTime:
		_, seconds = floor(seconds, day)
	}
	unit := power(t.scale)
	n := seconds*unit + int64(at.Nanosecond())/(int64(time.Second)/unit)
	if back, _ := floor(n, unit); back != seconds {
		return 0, fmt.Errorf("%s is too far away for its type", text)
	}
	return n, nil
}

// floor divides and rounds down, so that the rest is never negative.
func floor(n, by int64) (quotient, rest int64) {
	quotient, rest = n/by, n%by
	if rest < 0 {
		return quotient - 1, rest + by
	}
	return quotient, rest
}

func power(digits int) int64 {
	n := int64(1)
	for range digits {
		n *= 10
	}
	return n
}

// appendPair appends two digits and what follows them.
func appendPair(dst []byte, n uint8, next byte) []byte { return append(dst, '0'+n/10, '0'+n%10, next) }

// appendDigits appends a number that has no more than so many digits, nine at most. It begins with the last, as dividing by a constant is
// much faster.
func appendDigits(dst []byte, n int64, digits int) []byte {
	start := len(dst)
	dst = append(dst, "000000000"[:digits]...)
	for i, rest := len(dst)-1, uint32(n); i >= start; i, rest = i-1, rest/10 {
		dst[i] = byte('0' + rest%10)
	}
	return dst
}
