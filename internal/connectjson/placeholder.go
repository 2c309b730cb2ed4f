package connectjson

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"math"
	"strconv"
)

// UnavailableColumns is the member of a converted row that lists the columns that are left out.
const UnavailableColumns = "__unavailable_columns"

// Debezium writes the placeholder for a long column that an update has not changed, because the
// database's log does not have the value.
const placeholder = "__debezium_unavailable_value"

var (
	placeholderBase64 = base64.StdEncoding.EncodeToString([]byte(placeholder))
	placeholderHex    = hex.EncodeToString([]byte(placeholder))
)

const (
	placeholderUUID   = "b68a35a7-17ad-35b3-af2a-ae46edb4545a" // version 3, of the placeholder's bytes
	placeholderHstore = `{\"` + placeholder + `\":\"` + placeholder + `\"}`
)

// isPlaceholder reports whether a JSON string is the placeholder for a column of any type.
func isPlaceholder(quoted []byte) bool {
	switch string(quoted[1 : len(quoted)-1]) {
	case placeholder, placeholderBase64, placeholderHex, placeholderUUID, placeholderHstore:
		return true
	}
	return false
}

// spellsPlaceholder reports whether a JSON array begins with one number for each byte of the
// placeholder, as that for an array of numbers does.
func spellsPlaceholder(array []byte) bool {
	rest := array[1:]
	for _, want := range placeholder {
		var item []byte
		item, rest, _ = bytes.Cut(rest, []byte(","))
		if n, err := strconv.ParseFloat(string(bytes.Trim(item, "\"] \t\r\n")), 64); err != nil || n != float64(want) {
			return false
		}
	}
	return true
}

// WithUnavailableColumns lists the columns with a placeholder in their rows, so that no SDK takes it
// for their value. They also stay, because a function may compare them with the placeholder itself.
func WithUnavailableColumns(text []byte) []byte {
	if !isObject(text) || !hasPlaceholder(text) || !json.Valid(text) || bytes.Contains(text, []byte(UnavailableColumns)) {
		return text
	}
	c := converter{scanner: scanner{in: text}, limit: math.MaxInt, keeps: true}
	if c.value(nil) != nil {
		return text
	}
	return c.out
}

// hasPlaceholder reports whether JSON has the placeholder for text, bytes or an array of integers.
func hasPlaceholder(text []byte) bool {
	return bytes.Contains(text, []byte(placeholder)) || bytes.Contains(text, []byte(placeholderBase64)) ||
		bytes.Contains(text, []byte("[95,95,100,101,98,101,122,105,117,109,95,"))
}
