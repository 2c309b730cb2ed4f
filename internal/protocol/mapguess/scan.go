package mapguess

import (
	"bytes"
	"encoding/json"
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/protofield"
)

// A path is the FNV-1a hash of the names or numbers that lead to a value. All items of a list have the
// path of the list. Two paths with one hash only make a wrong guess.
type path uint64

const top path = 14695981039346656037

// These steps of a path are above all bytes, so no name has them.
const (
	endOfName = 256 + iota
	namesOfObject
)

func (p path) with(step uint64) path { return (p ^ path(step)) * 1099511628211 }

func (p path) named(name []byte) path {
	for _, b := range name {
		p = p.with(uint64(b))
	}
	return p.with(endOfName)
}

// deepest is how many objects, lists or messages may lie around a value that is visited.
const deepest = 16

// A scalar is a value as its message has it. Most are never made into a text.
type scalar struct {
	raw      []byte
	number   int64
	isNumber bool
	isQuoted bool // Raw is a JSON string with its quotes.
}

// longestRaw is the size of the longest key as a JSON string, if each of its bytes is escaped.
const longestRaw = len(`""`) + len(`\u0000`)*mapstate.MaxKeyBytes

func (v scalar) text() (string, bool) {
	switch {
	case v.isNumber:
		return strconv.FormatInt(v.number, 10), true
	case len(v.raw) > longestRaw:
		return "", false
	case !v.isQuoted:
		return string(v.raw), true
	case bytes.IndexByte(v.raw, '\\') < 0:
		return string(v.raw[1 : len(v.raw)-1]), true
	}
	var text string
	err := json.Unmarshal(v.raw, &text)
	return text, err == nil
}

// A visitor returns false to end a scan. The scan then returns false too.
type visitor func(at path, v scalar) bool

// A format is a way to read a message. A type name does not tell it, so Learn tries each.
type format int

const (
	asText format = iota // The whole message is the key.
	asJSON
	asProtobuf // The SDKs' own texts and integers are protobuf messages with one field.
	formats
)

func (f format) scan(message []byte, visit visitor) bool {
	switch f {
	case asJSON:
		return scanJSON(message, visit)
	case asProtobuf:
		return scanProtobuf(message, top, 1, visit)
	}
	return visit(top, scalar{raw: message})
}

// scanJSON visits the strings and numbers, and the names within objects, which can be keys too.
func scanJSON(rest []byte, visit visitor) bool {
	rest = skipSpace(rest)
	if len(rest) == 0 || rest[0] != '{' && rest[0] != '[' && rest[0] != '"' {
		return true
	}
	var around [deepest + 1]path // the paths of the open objects and lists, by their depth
	at, depth, goOn := top, 0, true
	for goOn && len(rest) > 0 && depth >= 0 {
		token := rest[:tokenSize(rest)]
		rest = skipSpace(rest[len(token):])
		switch first := token[0]; {
		case first == '{' || first == '[':
			depth++
			if depth <= deepest {
				around[depth] = at
			}
		case first == '}' || first == ']':
			if depth <= deepest {
				at = around[depth]
			}
			depth--
		case depth > deepest:
		case beginsNumber(first):
			goOn = visit(at, scalar{raw: token})
		case len(token) == 1: // punctuation, or a letter of true, false or null
		case len(rest) > 0 && rest[0] == ':':
			at = around[depth].named(token[1 : len(token)-1])
			goOn = visit(around[depth].with(namesOfObject), scalar{raw: token, isQuoted: true})
		default:
			goOn = visit(at, scalar{raw: token, isQuoted: true})
		}
	}
	return goOn
}

func skipSpace(b []byte) []byte {
	for len(b) > 0 && b[0] <= ' ' {
		b = b[1:]
	}
	return b
}

func beginsNumber(b byte) bool { return b == '-' || '0' <= b && b <= '9' }

// tokenSize returns the size of the string or number with which b begins, and otherwise 1.
func tokenSize(b []byte) int {
	n := 1
	switch {
	case b[0] == '"':
		for ; n < len(b) && b[n] != '"'; n++ {
			if b[n] == '\\' {
				n++
			}
		}
		return min(n+1, len(b))
	case beginsNumber(b[0]):
		for n < len(b) && b[n] > ' ' && b[n] != ',' && b[n] != '}' && b[n] != ']' {
			n++
		}
	}
	return n
}

// scanProtobuf has no schema, so it reads a field of bytes both as a text and as a message.
func scanProtobuf(message []byte, within path, depth int, visit visitor) bool {
	for len(message) > 0 {
		f, rest, err := protofield.Next(message)
		if err != nil {
			break
		}
		at, goOn := within.with(uint64(f.Number)), true
		switch f.Type {
		case protowire.BytesType:
			goOn = visit(at, scalar{raw: f.Value}) && (depth == deepest || scanProtobuf(f.Value, at, depth+1, visit))
		case protowire.Fixed32Type:
			goOn = visit(at, scalar{number: int64(int32(f.Bits())), isNumber: true})
		case protowire.VarintType, protowire.Fixed64Type:
			goOn = visit(at, scalar{number: int64(f.Bits()), isNumber: true})
		}
		if !goOn {
			return false
		}
		message = rest
	}
	return true
}
