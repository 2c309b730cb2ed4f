package ingress

import (
	"bytes"
	"encoding/json"
	"errors"
	"strconv"
	"strings"
	"unicode/utf8"
)

// This file finds one field in JSON without decoding the rest. It follows only quotes and brackets, so a record that is skipped costs little.
// Whoever passes the JSON on has to validate it.

// Why a field or a header has no id or type. The errors complete a sentence about the field, and quote no data.
var (
	errMissing   = errors.New("is missing")
	errNull      = errors.New("is null")
	errEmpty     = errors.New("is empty")
	errTwice     = errors.New("is there twice, and parsers differ in which one they take")
	errObject    = errors.New("is an object, not text or a whole number")
	errList      = errors.New("is a list, not text or a whole number")
	errBool      = errors.New("is true or false, not text or a whole number")
	errNumber    = errors.New("is a fraction, or a floating-point number so large that it may have been rounded")
	errNotText   = errors.New("is not UTF-8 text")
	errMalformed = errors.New("cannot be read")
)

func isAbsent(err error) bool {
	return errors.Is(err, errMissing) || errors.Is(err, errNull) || errors.Is(err, errEmpty)
}

// findField returns the JSON at the end of a path.
func findField(text []byte, path []string) (_ []byte, err error) {
	for _, name := range path {
		if text, err = member(text, name); err != nil {
			return nil, err
		}
	}
	return text, nil
}

// member returns the JSON of one member of an object.
func member(object []byte, name string) (found []byte, err error) {
	rest, isObject := cutByte(object, '{')
	if _, empty := cutByte(rest, '}'); !isObject || empty {
		return nil, errMissing
	}
	for more := true; more; rest, more = cutByte(rest, ',') {
		var key, value []byte
		key, rest = cutValue(rest)
		rest, more = cutByte(rest, ':')
		value, rest = cutValue(rest)
		switch {
		case !more || len(key) == 0 || key[0] != '"' || len(value) == 0:
			return nil, errMalformed
		case !isName(key, name):
		case found != nil:
			return nil, errTwice
		default:
			found = value
		}
	}
	if after, closed := cutByte(rest, '}'); !closed || len(skipSpace(after)) > 0 {
		return nil, errMalformed
	}
	if found == nil {
		return nil, errMissing
	}
	return found, nil
}

func isName(quoted []byte, name string) bool {
	key := quoted[1 : len(quoted)-1]
	if len(key) < len(name) || key[0] != name[0] && key[0] != '\\' {
		return false
	}
	key, err := unquote(quoted)
	return err == nil && string(key) == name
}

func skipSpace(text []byte) []byte {
	for len(text) > 0 && text[0] <= ' ' {
		text = text[1:]
	}
	return text
}

func cutByte(text []byte, c byte) (rest []byte, found bool) {
	text = skipSpace(text)
	if len(text) > 0 && text[0] == c {
		return text[1:], true
	}
	return text, false
}

// cutValue splits the text inside an object after its first JSON value. The value is empty if it has no end.
func cutValue(text []byte) (value, rest []byte) {
	text = skipSpace(text)
	for i, depth := 0, 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			i = closingQuote(text, i)
		case c == '{' || c == '[':
			depth++
		case depth == 0 && (c == ',' || c == '}' || c <= ' '):
			return text[:i], text[i:]
		case c == '}' || c == ']':
			depth--
		default:
			continue
		}
		if depth == 0 && i < len(text) {
			return text[:i+1], text[i+1:]
		}
	}
	return nil, nil
}

// closingQuote returns an index past the text if the string has no end.
func closingQuote(text []byte, opening int) int {
	i := opening + 1
	for ; i < len(text) && text[i] != '"'; i++ {
		if text[i] == '\\' {
			i++
		}
	}
	return i
}

// unquote refuses what package json would turn into replacement characters, because different ids would then share a state.
func unquote(quoted []byte) ([]byte, error) {
	if !utf8.Valid(quoted) {
		return nil, errNotText
	}
	if bytes.IndexByte(quoted, '\\') < 0 {
		return quoted[1 : len(quoted)-1], nil
	}
	var text string
	if json.Unmarshal(quoted, &text) != nil {
		return nil, errMalformed
	}
	if replaced := strings.Count(text, "\ufffd"); replaced > 0 {
		written := strings.ToLower(strings.ReplaceAll(string(quoted), `\\`, ""))
		if replaced > strings.Count(written, "\ufffd")+strings.Count(written, `\ufffd`) { // half of a surrogate pair
			return nil, errNotText
		}
	}
	return []byte(text), nil
}

// fieldText returns the id or the type that the JSON of a field stands for.
func fieldText(field []byte, allowBool bool) ([]byte, error) {
	switch string(field) {
	case "null":
		return nil, errNull
	case `""`:
		return nil, errEmpty
	case "true", "false":
		if !allowBool {
			return nil, errBool
		}
		return field, nil
	}
	switch field[0] {
	case '"':
		return unquote(field)
	case '{':
		return nil, errObject
	case '[':
		return nil, errList
	}
	return digitsOf(field)
}

// digitsOf gives each whole number one spelling, so that 7, 7.0 and 7e0 reach one address.
func digitsOf(number []byte) ([]byte, error) {
	const (
		exactFloats  = 1 << 53 // from here on, several whole numbers are rounded to one float
		longestFloat = 36      // whole would round more digits
	)
	if !json.Valid(number) {
		return nil, errMalformed
	}
	if !bytes.ContainsAny(number, ".eE") && string(number) != "-0" {
		return number, nil
	}
	if len(number) > longestFloat {
		return nil, errNumber
	}
	n, err := whole(string(number), 64)
	if err != nil || n >= exactFloats || n <= -exactFloats {
		return nil, errNumber
	}
	return strconv.AppendInt(nil, n, 10), nil
}
