package protocol

import (
	"encoding/binary"
	"errors"
	"fmt"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
)

var (
	errFieldNumber = errors.New("a field number is out of range")
	errUTF8        = errors.New("a text is not valid UTF-8")
)

// A field is one field of an encoded message as it lies on the wire. It has four words, which is the most that the compiler keeps in
// registers. A larger field would be copied in memory by each of its methods.
type field struct {
	num   protowire.Number
	typ   protowire.Type
	value []byte // without the tag, and without the length of a length-delimited field
}

// varint returns the value of a field that is a number, bool or enum.
func (f field) varint() uint64 {
	n, _ := protowire.ConsumeVarint(f.value)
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
			return field{num: protowire.Number(b[0] >> 3), typ: protowire.BytesType, value: b[from:to:to]}, b[to:], nil
		}
	}
	if len(b) > 1 && b[0]&0x87 == byte(protowire.VarintType) && b[0] > 7 && b[1] < 0x80 { // Most others are a bool or an enum.
		return field{num: protowire.Number(b[0] >> 3), typ: protowire.VarintType, value: b[1:2:2]}, b[2:], nil
	}
	num, typ, n := protowire.ConsumeTag(b)
	if n < 0 {
		return field{}, nil, protowire.ParseError(n)
	}
	if num > protowire.MaxValidNumber {
		return field{}, nil, errFieldNumber
	}
	f, b = field{num: num, typ: typ}, b[n:]
	if typ == protowire.BytesType {
		f.value, n = protowire.ConsumeBytes(b)
	} else {
		n = protowire.ConsumeFieldValue(num, typ, b)
		f.value = b[:max(n, 0)]
	}
	if n < 0 {
		return field{}, nil, protowire.ParseError(n)
	}
	f.value = f.value[:len(f.value):len(f.value)]
	return f, b[n:], nil
}

// is reports whether f is field num in the wire type that we know it by. In another wire type it
// counts as unknown, as the official parsers have it.
func (f field) is(num protowire.Number, typ protowire.Type) bool { return f.num == num && f.typ == typ }

// isBytes reports whether f is the length-delimited field num: a text, bytes or a message.
func (f field) isBytes(num protowire.Number) bool { return f.is(num, protowire.BytesType) }

// isVarint reports whether f is field num as a number, bool or enum.
func (f field) isVarint(num protowire.Number) bool { return f.is(num, protowire.VarintType) }

// text returns the bytes of a proto3 string, which must be UTF-8.
func (f field) text() ([]byte, error) {
	if !utf8.Valid(f.value) {
		return nil, f.notText()
	}
	return f.value, nil
}

func (f field) notText() error { return fmt.Errorf("field %d: %w", f.num, errUTF8) }

// merge joins the occurrences of a message field that is not repeated. The concatenation of two encoded messages is the
// encoding of both merged, which is what protobuf asks for here. Each must be one by itself: two halves of a field that
// would join well are refused, as the official parsers refuse them.
func merge(before, next []byte) ([]byte, error) {
	if before == nil {
		return next, nil
	}
	if len(before) == cap(before) { // a view, which has no spare capacity: the first occurrence, not looked at yet
		if err := wellFormed(before); err != nil {
			return nil, err
		}
	}
	if err := wellFormed(next); err != nil {
		return nil, err
	}
	return append(before, next...), nil
}

// wellFormed looks at the fields of a message, not into them.
func wellFormed(b []byte) (err error) {
	for len(b) > 0 && err == nil {
		_, b, err = nextField(b)
	}
	return err
}

// count returns how often each of the length-delimited fields 1 to 4 occurs in b.
func count(b []byte) (n [5]int, err error) {
	for len(b) > 0 {
		var f field
		if f, b, err = nextField(b); err != nil {
			return n, err
		}
		if f.num < 5 && f.typ == protowire.BytesType {
			n[f.num]++
		}
	}
	return n, nil
}

func appendBytes(dst []byte, num protowire.Number, value []byte) []byte {
	return append(appendHead(dst, num, len(value)), value...)
}

// appendText appends a string field; as in every proto3 encoding an empty one is left out.
func appendText(dst []byte, num protowire.Number, s string) []byte {
	if s == "" {
		return dst
	}
	return append(appendHead(dst, num, len(s)), s...)
}

func sizeText(num protowire.Number, s string) int {
	if s == "" {
		return 0
	}
	return sizeMessage(num, len(s))
}

// sizeMessage is the size of a length-delimited field, tag and length included.
func sizeMessage(num protowire.Number, size int) int {
	return sizeTag(num) + sizeVarint(uint64(size)) + size
}

// sizeTag is right for the numbers below 2048, as all of the protocol are.
func sizeTag(num protowire.Number) int {
	if num < 16 {
		return 1
	}
	return 2
}

// sizeVarint is quickest for the small numbers that nearly all are.
func sizeVarint(n uint64) int {
	size := 1
	for ; n >= 0x80; n >>= 7 {
		size++
	}
	return size
}

// appendHead appends the tag and length of a message field whose content of that size follows.
func appendHead(dst []byte, num protowire.Number, size int) []byte {
	if num < 16 {
		dst = append(dst, byte(num)<<3|byte(protowire.BytesType))
	} else { // below 2048, as in sizeTag
		dst = append(dst, byte(num)<<3|byte(protowire.BytesType)|0x80, byte(num>>4))
	}
	return binary.AppendUvarint(dst, uint64(size))
}

// appendNumber appends a number, bool or enum; 0 is left out.
func appendNumber(dst []byte, num protowire.Number, n uint64) []byte {
	if n == 0 {
		return dst
	}
	return binary.AppendUvarint(binary.AppendUvarint(dst, protowire.EncodeTag(num, protowire.VarintType)), n)
}

func sizeNumber(num protowire.Number, n uint64) int {
	if n == 0 {
		return 0
	}
	return sizeTag(num) + sizeVarint(n)
}
