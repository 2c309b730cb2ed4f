package mapkey

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// Show returns a key as operators see it: a text as it is, an integer in decimal, a time in
// RFC 3339, and a tuple as a JSON array. A key that is not of its type is shown as it is stored.
func Show(keyType, key string) string {
	parts, err := Decode(keyType, key)
	if err != nil {
		return key
	}
	if len(parts) > 1 {
		var shown strings.Builder
		encoder := json.NewEncoder(&shown)
		encoder.SetEscapeHTML(false)
		_ = encoder.Encode(parts) // JSON can write every part that Decode returns.
		return strings.TrimSuffix(shown.String(), "\n")
	}
	if at, is := parts[0].(time.Time); is {
		return at.Format(time.RFC3339Nano)
	}
	return fmt.Sprint(parts[0])
}

// Parse is the reverse of Show. The key that it returns has passed mapstate.CheckKey.
func Parse(keyType, shown string) (string, error) {
	return parse(keyType, shown, strings.Count(keyType, ",")+1)
}

// ParseBound is Parse for the bound of a range, which may have only the first parts of a tuple.
func ParseBound(keyType, shown string) (string, error) { return parse(keyType, shown, 1) }

func parse(keyType, shown string, leastParts int) (string, error) {
	types, texts := strings.Split(keyType, ","), []string{shown}
	for _, partType := range types {
		if partType != Text && partType != Int && partType != Time {
			return "", fmt.Errorf("%.100q is no key type of this version: write text, int or time, or a tuple such as time,text", keyType)
		}
	}
	if len(types) > 1 {
		texts = splitArray(types, shown)
	}
	if len(texts) < leastParts {
		example := strings.NewReplacer(Text, `"a"`, Int, "7", Time, `"`+exampleTime+`"`).Replace(keyType)
		return "", fmt.Errorf("write a key of type %s as a JSON array, such as [%s]", keyType, example)
	}
	parts := make([]any, len(texts))
	for i, text := range texts {
		part, err := parsePart(types[i], text)
		if err != nil {
			return "", fmt.Errorf("the keys are of type %s: %w", keyType, err)
		}
		parts[i] = part
	}
	return Encode(keyType, parts...)
}

const exampleTime = "2026-01-31T09:00:00Z"

// splitArray returns the elements of a JSON array without their quotes, or nil if they do not fit the types.
func splitArray(types []string, shown string) []string {
	var elements []json.RawMessage
	if !utf8.ValidString(shown) || json.Unmarshal([]byte(shown), &elements) != nil || len(elements) > len(types) {
		return nil
	}
	texts := make([]string, len(elements))
	for i, element := range elements {
		texts[i] = string(element)
		if types[i] != Int && (element[0] != '"' || json.Unmarshal(element, &texts[i]) != nil) {
			return nil
		}
	}
	return texts
}

func parsePart(partType, text string) (any, error) {
	switch partType {
	case Int:
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return nil, errors.New("write an integer of up to 64 bits in decimal digits")
		}
		return n, nil
	case Time:
		at, ok := protocol.ParseZonedTime(text)
		if !ok {
			return nil, errors.New("write a time with its zone, such as " + exampleTime)
		}
		return at, nil
	}
	return text, nil
}
