package schemas

import (
	"encoding/json"
	"errors"
	"fmt"
	"unicode/utf8"
)

// checkJSON refuses what is no JSON, and JSON that is too deep for the libraries that get it.
func checkJSON(text []byte) error {
	depth, quoted := 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			quoted = !quoted
		case c == '\\':
			i++
		case !quoted && (c == '{' || c == '['):
			depth++
		case !quoted && (c == '}' || c == ']'):
			depth--
		}
		if depth > maxDepth {
			return errDeep
		}
	}
	if !utf8.Valid(text) {
		return errors.New("it is not JSON: it is not UTF-8")
	}
	if !json.Valid(text) {
		return fmt.Errorf("it is not JSON: %w", json.Unmarshal(text, new(json.RawMessage)))
	}
	return nil
}

// writeKey writes an id as a string if the schema takes one, else as the number, boolean or object whose JSON it is.
func writeKey(dst []byte, key string, write func(json []byte) ([]byte, error)) ([]byte, error) {
	out, err := write(appendString(nil, key))
	if err != nil && json.Valid([]byte(key)) && key != "null" && key[0] != '"' {
		out, err = write([]byte(key))
	}
	if err != nil {
		return dst, err
	}
	return out, nil
}

// objectOf is the JSON of an object with one member.
func objectOf(name string, value []byte) []byte {
	text := append(appendString([]byte("{"), name), ':')
	return append(append(text, value...), '}')
}
