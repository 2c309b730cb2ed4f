package statefile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// checkEdited refuses a line whose value and bytes are two different things, because somebody has changed one of them: nobody can tell
// which one he means. It passes what programs change in a value that they only copy.
func (l *line) checkEdited(v *state.Value) error {
	if len(l.Value) == 0 || bytes.Equal(l.Value, v.Bytes) {
		return nil
	}
	was, _ := shown(v)
	if bytes.Equal(l.Value, was) {
		return nil
	}
	given, err := textOf(l.Value)
	if err != nil {
		return err
	}
	if was == nil {
		_, err := values.Decode(v.Type, v.Bytes) // if they are none of the type, they are refused with what else no state can have
		if err == nil && string(l.Value) != "null" {
			return fmt.Errorf("value is %.100s, but bytes have something that is no text: remove bytes if value was changed, else remove value", l.Value)
		}
		return nil
	}
	if !l.isJSON() && same(v, given) || !values.IsWrapped(v.Type) && sameJSON([]byte(l.Value), was) {
		return nil
	}
	return fmt.Errorf("value is %.100s, but bytes say %.100s: remove bytes if value was changed, else remove value", l.Value, was)
}

// same reports whether a text says what the bytes of a value say.
func same(v *state.Value, text string) bool {
	if !values.IsWrapped(v.Type) {
		return text == string(v.Bytes) || sameJSON([]byte(text), v.Bytes)
	}
	is, err := values.Decode(v.Type, v.Bytes)
	if err != nil || text == is {
		return err == nil
	}
	if v.Type == values.String {
		return false
	}
	given, err := values.Encode(v.Type, text)
	if err != nil {
		return sameNumber(text, is)
	}
	again, err := values.Encode(v.Type, is) // v.Bytes may be longer than they need to be
	return err == nil && bytes.Equal(given, again) || sameNumber(text, is)
}

// sameJSON reports whether two texts are the same JSON, but for spaces, the order of keys and the spelling of numbers.
func sameJSON(a, b []byte) bool {
	left, err := decodeJSON(a)
	if err != nil {
		return false
	}
	right, err := decodeJSON(b)
	return err == nil && equalJSON(left, right)
}

func decodeJSON(text []byte) (v any, err error) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if err := d.Decode(&v); err != nil {
		return nil, err
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return nil, errors.New("more than one value")
	}
	return v, nil
}

func equalJSON(a, b any) bool {
	switch a := a.(type) {
	case map[string]any:
		b, is := b.(map[string]any)
		return is && maps.EqualFunc(a, b, equalJSON)
	case []any:
		b, is := b.([]any)
		return is && slices.EqualFunc(a, b, equalJSON)
	case json.Number:
		b, is := b.(json.Number)
		return is && (a == b || sameNumber(string(a), string(b)))
	}
	return a == b
}

// sameNumber reports whether a number is another one, or what programs make of it that know only floating point: jq 1.6 and
// JavaScript write 1234567890123456800 where 1234567890123456789 was. Another number that is as near was typed by somebody.
func sameNumber(given, is string) bool {
	f, err := strconv.ParseFloat(is, 64)
	if err != nil {
		return false
	}
	if g, err := strconv.ParseFloat(given, 64); err != nil || f != g {
		return false
	}
	has := digits(given)
	return has == digits(is) || has == digits(strconv.FormatFloat(f, 'e', -1, 64)) || has == digits(strconv.FormatFloat(f, 'e', 16, 64)) ||
		has == digits(strconv.FormatFloat(f, 'f', 0, 64))
}

// digits are those of a number without its sign, its exponent, and zeros at both ends.
func digits(number string) string {
	if end := strings.IndexAny(number, "eE"); end >= 0 {
		number = number[:end]
	}
	return strings.Trim(strings.Replace(strings.TrimLeft(number, "+-"), ".", "", 1), "0")
}
