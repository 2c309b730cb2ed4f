package lenient

import (
	"bytes"
	"encoding/hex"
	"errors"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf16"
	"unicode/utf8"
)

// A scanner moves through JSON whose syntax has been checked.
type scanner struct {
	Reader
	src []byte
	at  int

	hasNaN bool           // see withoutNaN
	zone   *time.Location // of the innermost field around the next value that names one
}

// peek skips to the next token and returns its first byte. Commas and colons count as space.
func (s *scanner) peek() byte {
	for s.src[s.at] <= ' ' || s.src[s.at] == ',' || s.src[s.at] == ':' {
		s.at++
	}
	return s.src[s.at]
}

// enter passes the bracket that begins an object or an array.
func (s *scanner) enter() {
	s.peek()
	s.at++
}

// more reports whether the object or array has another member or item. If it has none, more passes its end.
func (s *scanner) more() bool {
	if c := s.peek(); c != '}' && c != ']' {
		return true
	}
	s.at++
	return false
}

// name passes the string that begins here, and returns it with its quotes.
func (s *scanner) name() []byte {
	src, start := s.src, s.at
	end := start + 1
	for ; src[end] != '"'; end++ {
		if src[end] == '\\' {
			end++
		}
	}
	s.at = end + 1
	return src[start:s.at]
}

// value passes the next value and returns its JSON.
func (s *scanner) value() []byte {
	s.peek()
	start := s.at
	for depth := 0; depth > 0 || s.at == start; {
		switch s.peek() {
		case '"':
			s.name()
		case '{', '[':
			depth++
			s.at++
		case '}', ']':
			depth--
			s.at++
		default:
			s.word()
		}
	}
	return s.src[start:s.at:s.at]
}

// word passes a number, true, false or null.
func (s *scanner) word() {
	for ; s.at < len(s.src); s.at++ {
		if c := s.src[s.at]; c <= ' ' || c == ',' || c == '}' || c == ']' {
			return
		}
	}
}

// unquote returns the content of a JSON string. Half of a surrogate pair becomes a byte that is not UTF-8.
func unquote(quoted []byte) []byte {
	rest := quoted[1 : len(quoted)-1]
	var text []byte
	for {
		i := bytes.IndexByte(rest, '\\')
		if i < 0 && text == nil {
			return rest
		} else if i < 0 {
			return append(text, rest...)
		}
		text, rest = append(slices.Grow(text, len(rest)), rest[:i]...), rest[i:]
		if rest[1] != 'u' {
			text, rest = append(text, "\"\\/\b\f\n\r\t"[strings.IndexByte(`"\/bfnrt`, rest[1])]), rest[2:]
			continue
		}
		c := codeAt(rest)
		rest = rest[6:]
		if utf16.IsSurrogate(c) {
			c = utf16.DecodeRune(c, codeAt(rest))
			if c == utf8.RuneError {
				text = append(text, 0xff)
				continue
			}
			rest = rest[6:]
		}
		text = utf8.AppendRune(text, c)
	}
}

// codeAt returns the number of the escape \uXXXX with which a text begins, or 0.
func codeAt(text []byte) rune {
	if !bytes.HasPrefix(text, []byte(`\u`)) {
		return 0
	}
	var code [2]byte
	_, _ = hex.Decode(code[:], text[2:6]) // the syntax has been checked
	return rune(code[0])<<8 | rune(code[1])
}

var errNotUTF8 = errors.New("the text is not UTF-8, or has half of a surrogate pair")

// textOf returns the content of a JSON string. It refuses what encoding/json would replace with U+FFFD.
func textOf(quoted []byte) (string, error) {
	text := unquote(quoted)
	if !utf8.Valid(text) {
		return "", errNotUTF8
	}
	return string(text), nil
}

// unwrap returns the name and the value of an object with exactly one member. For all other JSON the name is empty.
func unwrap(value []byte) (name string, inner []byte) {
	if value[0] != '{' {
		return "", nil
	}
	s := scanner{src: value}
	if s.enter(); !s.more() {
		return "", nil
	}
	quoted, inner := s.name(), s.value()
	if s.more() {
		return "", nil
	}
	return string(unquote(quoted)), inner
}

var stringOrNaN = regexp.MustCompile(`"(?:[^"\\]|\\.)*"?|NaN|-?Infinity`)

// withoutNaN makes JSON of what Python's json module writes, so that its syntax can be checked. The module writes NaN and Infinity without
// quotes.
func withoutNaN(src []byte) []byte {
	return stringOrNaN.ReplaceAllFunc(src, func(token []byte) []byte {
		if token[0] == '"' {
			return token
		}
		return []byte("[]")
	})
}
