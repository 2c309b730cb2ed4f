// Package values turns the values of messages and states into text, and text into values.
package values

import (
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"strconv"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/protofield"
)

// The names of the types that every SDK has, each a Protobuf message with one field of number 1. A value equal to the type's zero
// is no bytes at all. Every other type's bytes are the user's own.
const (
	String = "io.statefun.types/string"
	Int    = "io.statefun.types/int"
	Long   = "io.statefun.types/long"
	Bool   = "io.statefun.types/bool"
	Float  = "io.statefun.types/float"
	Double = "io.statefun.types/double"
)

// IsWrapped reports whether values of the type are one of those messages.
func IsWrapped(typename string) bool {
	switch typename {
	case String, Int, Long, Bool, Float, Double:
		return true
	}
	return false
}

// Encode turns what a person typed into the bytes of the type.
func Encode(typename, text string) ([]byte, error) {
	var b []byte
	var err error
	switch typename {
	case String:
		b = protocol.SimpleString([]byte(text))
	case Int:
		var n int64
		n, err = strconv.ParseInt(text, 10, 32)
		b = protocol.SimpleFixed32(uint32(int32(n)))
	case Long:
		var n int64
		n, err = strconv.ParseInt(text, 10, 64)
		b = protocol.SimpleFixed64(uint64(n))
	case Bool:
		var v bool
		v, err = strconv.ParseBool(text)
		b = protocol.SimpleBool(v)
	case Float:
		var f float64
		// The bits decide, not the value: minus zero equals zero and is not the default.
		f, err = strconv.ParseFloat(text, 32)
		b = protocol.SimpleFixed32(math.Float32bits(float32(f)))
	case Double:
		var f float64
		f, err = strconv.ParseFloat(text, 64)
		b = protocol.SimpleFixed64(math.Float64bits(f))
	default:
		return []byte(text), nil
	}
	if err != nil {
		return nil, fmt.Errorf("value %q is not a valid %s", text, typename)
	}
	return b, nil
}

// Decode turns the bytes of the type into text. It is the other way of Encode; bytes of a type that is not wrapped
// are shown as they are, or in base64 when they are no text.
func Decode(typename string, value []byte) (string, error) {
	if !IsWrapped(typename) {
		if utf8.Valid(value) {
			return string(value), nil
		}
		return "base64:" + base64.StdEncoding.EncodeToString(value), nil
	}
	f, err := firstField(value)
	if err != nil {
		return "", fmt.Errorf("value is not a valid %s: %w", typename, err)
	}
	want := protowire.VarintType
	var text string
	switch typename {
	case String:
		want, text = protowire.BytesType, string(f.Value)
	case Int:
		want, text = protowire.Fixed32Type, strconv.FormatInt(int64(int32(f.Bits())), 10)
	case Long:
		want, text = protowire.Fixed64Type, strconv.FormatInt(int64(f.Bits()), 10)
	case Bool:
		text = strconv.FormatBool(f.Bits() != 0)
	case Float:
		want, text = protowire.Fixed32Type, strconv.FormatFloat(float64(math.Float32frombits(uint32(f.Bits()))), 'g', -1, 32)
	case Double:
		want, text = protowire.Fixed64Type, strconv.FormatFloat(math.Float64frombits(f.Bits()), 'g', -1, 64)
	}
	if f.Number != 0 && f.Type != want {
		return "", fmt.Errorf("value is not a valid %s: its field has wire type %d, want %d", typename, f.Type, want)
	}
	return text, nil
}

// firstField reads the field of number 1; of several the last counts, others are passed over, as Protobuf has it.
// It returns the zero Field if there is none.
func firstField(b []byte) (last protofield.Field, err error) {
	for len(b) > 0 {
		var f protofield.Field
		if f, b, err = protofield.Next(b); err != nil {
			return last, err
		}
		if f.Is(1, protowire.StartGroupType) {
			return last, errors.New("its field is a group")
		}
		if f.Number == 1 {
			last = f
		}
	}
	return last, nil
}
