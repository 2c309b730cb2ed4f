package connectjson

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A logicalType appends the JSON that a function gets for the JSON of a value, which is not null.
type logicalType func(dst, value []byte) ([]byte, error)

const (
	connectTypes  = "org.apache.kafka.connect.data."
	debeziumTimes = "io.debezium.time."

	decimalName         = connectTypes + "Decimal"
	variableDecimalName = "io.debezium.data.VariableScaleDecimal"
	jsonName            = "io.debezium.data.Json"
)

// numericTimes are the types whose unit only the schema tells.
var numericTimes = map[string]logicalType{
	connectTypes + "Date":            appendDate,
	connectTypes + "Time":            counted(timeText, 1e3),
	connectTypes + "Timestamp":       counted(timestampText, 1e3),
	debeziumTimes + "Date":           appendDate,
	debeziumTimes + "Time":           counted(timeText, 1e3),
	debeziumTimes + "MicroTime":      counted(timeText, 1e6),
	debeziumTimes + "NanoTime":       counted(timeText, 1e9),
	debeziumTimes + "Timestamp":      counted(timestampText, 1e3),
	debeziumTimes + "MicroTimestamp": counted(timestampText, 1e6),
	debeziumTimes + "NanoTimestamp":  counted(timestampText, 1e9),
	debeziumTimes + "MicroDuration":  counted(durationText, 1e6),
	debeziumTimes + "NanoDuration":   counted(durationText, 1e9),
}

// logicalTypeOf returns nil for a type whose values stay as they are.
func logicalTypeOf(name string) logicalType {
	switch name {
	case jsonName:
		return appendJSON
	case "io.debezium.data.Uuid":
		return appendEmptyAsNull
	case "io.debezium.data.Bits":
		return appendBits
	case variableDecimalName:
		return appendVariableDecimal
	case debeziumTimes + "IsoDate", debeziumTimes + "IsoTime", debeziumTimes + "IsoTimestamp":
		return appendWithoutZone
	case debeziumTimes + "Year":
		return nil
	}
	if numericTimes[name] != nil || !strings.HasPrefix(name, debeziumTimes) {
		return numericTimes[name]
	}
	return func(dst, value []byte) ([]byte, error) {
		if isNumber(value) {
			return nil, fmt.Errorf("the unit of %.100s is not known: choose another time.precision.mode for the connector", name)
		}
		return append(dst, value...), nil
	}
}

// counted returns the type of a number that counts parts of a second.
func counted(text func(n, perSecond int64) string, perSecond int64) logicalType {
	return func(dst, value []byte) ([]byte, error) {
		n, err := strconv.ParseInt(string(value), 10, 64)
		if err != nil {
			return nil, fmt.Errorf("%.40s is not the whole number of 64 bits that its schema names", value)
		}
		return strconv.AppendQuote(dst, text(n, perSecond)), nil
	}
}

func appendDate(dst, value []byte) ([]byte, error) {
	days, err := strconv.ParseInt(string(value), 10, 32)
	if err != nil {
		return nil, fmt.Errorf("%.40s is not the number of days that its schema names", value)
	}
	switch days { // PostgreSQL's infinite dates overflow to these numbers.
	case -2147472692:
		return append(dst, `"infinity"`...), nil
	case -2147472691:
		return append(dst, `"-infinity"`...), nil
	}
	return time.Unix(days*24*60*60, 0).UTC().AppendFormat(dst, `"2006-01-02"`), nil
}

// timestampText has no offset, because the column has none.
func timestampText(n, perSecond int64) string {
	switch n { // PostgreSQL's driver has these numbers for infinity, whatever the unit is.
	case 9223372036825200000, math.MaxInt64:
		return "infinity"
	case -9223372036832400000, math.MinInt64:
		return "-infinity"
	}
	return time.Unix(n/perSecond, n%perSecond*(1e9/perSecond)).UTC().Format("2006-01-02T15:04:05.999999999")
}

// timeText may be negative or have more than 24 hours, as MySQL's TIME may.
func timeText(n, perSecond int64) string {
	sign, seconds, fraction := splitSeconds(n, perSecond)
	return fmt.Sprintf("%s%02d:%02d:%02d%s", sign, seconds/3600, seconds/60%60, seconds%60, fraction)
}

func durationText(n, perSecond int64) string {
	sign, seconds, fraction := splitSeconds(n, perSecond)
	return fmt.Sprintf("%sPT%d%sS", sign, seconds, fraction)
}

func splitSeconds(n, perSecond int64) (sign string, seconds int64, fraction string) {
	seconds, nanos := n/perSecond, n%perSecond*(1e9/perSecond)
	if n < 0 {
		sign, seconds, nanos = "-", -seconds, -nanos
	}
	return sign, seconds, strings.TrimRight(fmt.Sprintf(".%09d", nanos), ".0")
}

// appendWithoutZone removes the Z that time.precision.mode=isostring gives to a column without a zone.
func appendWithoutZone(dst, value []byte) ([]byte, error) {
	if local, is := bytes.CutSuffix(value, []byte(`Z"`)); is {
		return append(append(dst, local...), '"'), nil
	}
	return append(dst, value...), nil
}

// appendEmptyAsNull is for types without an empty value. Debezium writes one for a NOT NULL column
// that the log does not have, as in the row before a deletion.
func appendEmptyAsNull(dst, value []byte) ([]byte, error) {
	if string(value) == `""` {
		return append(dst, "null"...), nil
	}
	return append(dst, value...), nil
}

// appendJSON leaves a string that is no JSON as it is, so that only a field for it refuses the row.
func appendJSON(dst, value []byte) ([]byte, error) {
	document, out := value, bytes.NewBuffer(dst)
	if value[0] == '"' {
		document = unquote(value)
	}
	if json.Compact(out, document) == nil {
		return out.Bytes(), nil
	}
	return appendEmptyAsNull(dst, value)
}

// appendBits appends a number. A text such as "101" would be read into an integer as 101.
func appendBits(dst, value []byte) ([]byte, error) {
	bits, err := base64.StdEncoding.AppendDecode(nil, bytes.Trim(value, `"`))
	if err != nil || value[0] != '"' || len(bits) > maxDecimalBytes {
		return nil, fmt.Errorf("%.40s is not base64 of up to %d bytes of bits", value, maxDecimalBytes)
	}
	slices.Reverse(bits) // The lowest byte comes first.
	return new(big.Int).SetBytes(bits).Append(dst, 10), nil
}

func appendVariableDecimal(dst, value []byte) ([]byte, error) {
	var d struct {
		Scale *int
		Value json.RawMessage
	}
	if json.Unmarshal(value, &d) != nil || d.Scale == nil || !bytes.HasPrefix(d.Value, []byte(`"`)) {
		return nil, errors.New("a VariableScaleDecimal needs a scale, and a value in base64")
	}
	return decimalOf(*d.Scale)(dst, d.Value)
}
