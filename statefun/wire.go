package statefun

import (
	"encoding/binary"
	"errors"
	"fmt"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

var (
	errFieldNumber = errors.New("a field number is out of range")
	errNotUTF8     = errors.New("a text is not UTF-8")
)

// A field is one field of an encoded message. A field in another wire type than the one that we know it by counts
// as unknown, as in every protobuf parser. A field has four words, which is the most that the compiler keeps in registers.
type field struct {
	number  protowire.Number
	kind    protowire.Type
	content []byte // without the tag, and without the length of a length-delimited field; a view without spare capacity
}

// bits returns the value of a varint or fixed field, and 0 for the zero field.
func (f field) bits() uint64 {
	if f.kind == protowire.Fixed64Type {
		return binary.LittleEndian.Uint64(f.content)
	}
	if f.kind == protowire.Fixed32Type {
		return uint64(binary.LittleEndian.Uint32(f.content))
	}
	n, _ := protowire.ConsumeVarint(f.content)
	return n
}

// nextField takes the first field off b, which must not be empty.
func nextField(b []byte) (f field, rest []byte, err error) {
	// Nearly every field has a tag of one byte, and is length delimited with less than 16 KiB.
	if len(b) > 2 && b[0]&0x87 == byte(protowire.BytesType) && b[0] > 7 {
		from, size := 2, int(b[1])
		if size >= 0x80 {
			from, size = 3, size&0x7f|int(b[2])<<7
		}
		if to := from + size; size < 1<<14 && to <= len(b) {
			return field{number: protowire.Number(b[0] >> 3), kind: protowire.BytesType, content: b[from:to:to]}, b[to:], nil
		}
	}
	if len(b) > 1 && b[0]&0x87 == byte(protowire.VarintType) && b[0] > 7 && b[1] < 0x80 { // Most others are a bool.
		return field{number: protowire.Number(b[0] >> 3), kind: protowire.VarintType, content: b[1:2:2]}, b[2:], nil
	}
	var n int
	f.number, f.kind, n = protowire.ConsumeTag(b)
	if n < 0 {
		return f, nil, protowire.ParseError(n)
	}
	if f.number > protowire.MaxValidNumber {
		return f, nil, errFieldNumber
	}
	b = b[n:]
	if f.kind == protowire.BytesType {
		f.content, n = protowire.ConsumeBytes(b)
	} else {
		n = protowire.ConsumeFieldValue(f.number, f.kind, b)
		f.content = b[:max(n, 0)]
	}
	if n < 0 {
		return f, nil, protowire.ParseError(n)
	}
	f.content = f.content[:len(f.content):len(f.content)]
	return f, b[n:], nil
}

func (f field) isBytes(number protowire.Number) bool {
	return f.number == number && f.kind == protowire.BytesType
}

func (f field) isVarint(number protowire.Number) bool {
	return f.number == number && f.kind == protowire.VarintType
}

// text is the content of a string field, which must be UTF-8.
func (f field) text() ([]byte, error) {
	if !utf8.Valid(f.content) {
		return nil, fmt.Errorf("field %d: %w", f.number, errNotUTF8)
	}
	return f.content, nil
}

// view is text as a string, without a copy.
func (f field) view() (string, error) {
	b, err := f.text()
	return view(b), err
}

// merge joins the occurrences of a message field that is not repeated: two encodings one after the other are the
// encoding of both merged, which protobuf asks for. Each must be whole by itself, or the end of one would
// be read as the beginning of the next.
func merge(before, next []byte) ([]byte, error) {
	if before == nil {
		return next, nil
	}
	for _, part := range [][]byte{before, next} {
		for len(part) > 0 {
			var err error
			if _, part, err = nextField(part); err != nil {
				return nil, err
			}
		}
	}
	return append(before, next...), nil // views have no spare capacity, so this copies
}

// parseAddress reads an Address, whose strings are views of b.
func parseAddress(b []byte) (a protocol.Address, err error) {
	for len(b) > 0 {
		var f field
		if f, b, err = nextField(b); err != nil {
			return a, err
		}
		switch {
		case f.isBytes(1):
			a.Type.Namespace, err = f.view()
		case f.isBytes(2):
			a.Type.Name, err = f.view()
		case f.isBytes(3):
			a.ID, err = f.view()
		}
		if err != nil {
			return a, err
		}
	}
	return a, nil
}

// appendHead appends the tag and the length of a field whose content of that size follows.
func appendHead(dst []byte, number protowire.Number, size int) []byte {
	if number < 16 && size < 128 { // as nearly always: one byte each
		return append(dst, byte(number)<<3|byte(protowire.BytesType), byte(size))
	}
	dst = protowire.AppendTag(dst, number, protowire.BytesType)
	return protowire.AppendVarint(dst, uint64(size))
}

// appendText appends a string or bytes field; an empty one is left out, as proto3 does.
func appendText[S string | []byte](dst []byte, number protowire.Number, s S) []byte {
	if len(s) == 0 {
		return dst
	}
	return append(appendHead(dst, number, len(s)), s...)
}

func appendVarint(dst []byte, number protowire.Number, v uint64) []byte {
	if v == 0 {
		return dst
	}
	if number < 16 && v < 128 {
		return append(dst, byte(number)<<3|byte(protowire.VarintType), byte(v))
	}
	dst = protowire.AppendTag(dst, number, protowire.VarintType)
	return protowire.AppendVarint(dst, v)
}

func sizeText[S string | []byte](number protowire.Number, s S) int {
	if len(s) == 0 {
		return 0
	}
	return sizeMessage(number, len(s))
}

func sizeMessage(number protowire.Number, size int) int {
	if number < 16 && size < 128 {
		return 2 + size
	}
	return protowire.SizeTag(number) + protowire.SizeBytes(size)
}

func sizeVarint(number protowire.Number, v uint64) int {
	if v == 0 {
		return 0
	}
	return protowire.SizeTag(number) + protowire.SizeVarint(v)
}
