// Package mapkey writes the keys of maps as texts whose byte order is the order of the keys. All
// SDKs write them alike, which testdata/keys.json checks.
//
// A key has one or more parts, each a string, an int64 or a time.Time. Its type names the types of
// the parts, as in "time,text". Errors leave the key out, because an application may mask its keys.
package mapkey

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
)

// The types of parts.
const (
	Text = "text"
	Int  = "int"
	Time = "time"
)

// separator is below every character of a part, so a tuple sorts by its first part first.
const separator = "\x01"

const timeLayout = "2006-01-02T15:04:05.000000000Z"

// Encode returns the key with these parts. Fewer parts than the type has give a bound, which is
// below all keys that begin with these parts.
func Encode(keyType string, parts ...any) (string, error) {
	types := strings.Split(keyType, ",")
	if len(parts) > len(types) {
		return "", fmt.Errorf("a key of type %s cannot have %d parts", keyType, len(parts))
	}
	texts := make([]string, len(parts))
	for i, part := range parts {
		text, partType, err := encodePart(part)
		switch {
		case err != nil:
			return "", err
		case partType != types[i]:
			return "", fmt.Errorf("part %d of a key of type %s must be %s, not %s", i+1, keyType, types[i], partType)
		case len(types) > 1 && strings.Contains(text, separator):
			return "", errors.New("a text in a key of several parts cannot have the character U+0001: write binary parts as hexadecimal digits")
		}
		texts[i] = text
	}
	key := strings.Join(texts, separator)
	return key, mapstate.CheckKey(key)
}

func encodePart(part any) (text, partType string, err error) {
	switch v := part.(type) {
	case string:
		return v, Text, nil
	case int64:
		if v < 0 {
			return fmt.Sprintf("-%019d", v-math.MinInt64), Int, nil
		}
		return fmt.Sprintf("%019d", v), Int, nil
	case time.Time:
		if year := v.UTC().Year(); year < 1 || year > 9999 {
			return "", Time, errors.New("a time in a key must be within the years 1 to 9999")
		}
		return v.UTC().Format(timeLayout), Time, nil
	}
	return "", "", fmt.Errorf("a part of a key must be a text, an integer or a time, not %T", part)
}

// Decode returns the parts of a key. It refuses a text that Encode would not have written.
func Decode(keyType, key string) ([]any, error) {
	types := strings.Split(keyType, ",")
	texts := strings.SplitN(key, separator, len(types))
	parts := make([]any, len(texts))
	for i, text := range texts {
		parts[i] = decodePart(types[i], text)
	}
	if again, err := Encode(keyType, parts...); err != nil || again != key || len(parts) != len(types) {
		return nil, fmt.Errorf("a key of %d bytes is not of type %s", len(key), keyType)
	}
	return parts, nil
}

// decodePart ignores errors, because Decode compares the result with the text.
func decodePart(partType, text string) any {
	switch partType {
	case Int:
		digits, negative := strings.CutPrefix(text, "-")
		n, _ := strconv.ParseInt(digits, 10, 64)
		if negative {
			return n + math.MinInt64
		}
		return n
	case Time:
		at, _ := time.Parse(time.RFC3339Nano, text)
		return at
	}
	return text
}
