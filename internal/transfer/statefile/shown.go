package statefile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// The values of the key valueFormat.
const (
	formatJSON = "json"
	formatText = "text"
)

// shown is a value as JSON: what its type says, else the bytes if they are JSON or text; nil when they are neither.
// The format is not empty if an import needs it to make such bytes of the value again, also after an edit.
func shown(v *state.Value) (value json.RawMessage, format string) {
	if values.IsWrapped(v.Type) {
		return shownSimple(v), ""
	}
	var compact bytes.Buffer // on one line
	switch {
	case !utf8.Valid(v.Bytes):
		return nil, ""
	case len(v.Bytes) > 0 && json.Compact(&compact, v.Bytes) == nil:
		value = compact.Bytes()
		if values.HoldsJSON(v.Type) || value[0] == '"' || string(value) == "null" {
			format = formatJSON
		}
		return value, format
	case values.HoldsJSON(v.Type):
		format = formatText
	}
	return quoted(string(v.Bytes)), format
}

func shownSimple(v *state.Value) json.RawMessage {
	text, err := values.Decode(v.Type, v.Bytes)
	switch {
	case err != nil || !utf8.ValidString(text):
		return nil
	case v.Type != values.String && json.Valid([]byte(text)):
		return json.RawMessage(text)
	}
	return appendText(nil, text) // also of numbers that JSON does not know, such as NaN
}

func quoted(text string) json.RawMessage {
	b, err := json.Marshal(text)
	if err != nil {
		return nil
	}
	return b
}

// isJSON reports whether the line says that its value is the JSON that is stored.
func (l *line) isJSON() bool { return l.ValueFormat == formatJSON && !values.IsWrapped(l.Type) }

// bytesOfValue is the reverse of shown, for lines without bytes.
func (l *line) bytesOfValue() ([]byte, error) {
	switch {
	case len(l.Value) == 0 || string(l.Value) == "null" && !l.isJSON():
		return nil, errors.New("neither value nor bytes are there")
	case !utf8.Valid(l.Value):
		return nil, errors.New("value is not UTF-8: save the file as UTF-8, or give bytes")
	case l.isJSON():
		return l.Value, nil
	case hasHalfAPair(l.Value):
		return nil, errors.New("value has half of a surrogate pair, which no text can hold")
	}
	text, err := textOf(l.Value)
	if err != nil {
		return nil, err
	}
	if l.ValueFormat != "" || !values.HoldsJSON(l.Type) || json.Valid([]byte(text)) {
		return values.Encode(l.Type, text)
	}
	// Parquet and older exports have no valueFormat. No function could read this text without its quotes.
	if start := strings.TrimSpace(text); start != "" && strings.ContainsRune(`{["`, rune(start[0])) {
		return nil, fmt.Errorf("value %.100q is not valid JSON, which the type %s needs", text, l.Type)
	}
	return l.Value, nil
}

// hasHalfAPair reports whether a JSON string has an escape that json.Unmarshal would replace with U+FFFD.
func hasHalfAPair(value []byte) bool {
	if value[0] != '"' {
		return false
	}
	for i := 0; i < len(value); i++ {
		if value[i] != '\\' {
			continue
		}
		if first := escaped(value[i:]); utf16.IsSurrogate(first) {
			i += escapeLength
			if utf16.DecodeRune(first, escaped(value[i:])) == utf8.RuneError {
				return true
			}
		}
		i++ // past what is escaped, which may be a backslash
	}
	return false
}

const escapeLength = len(`\u0000`)

// escaped is the number in the escape \uXXXX with which a text begins, or 0.
func escaped(text []byte) rune {
	if len(text) < escapeLength || !bytes.HasPrefix(text, []byte(`\u`)) {
		return 0
	}
	n, _ := strconv.ParseUint(string(text[2:escapeLength]), 16, 16) // 0 if it is no number
	return rune(n)
}
