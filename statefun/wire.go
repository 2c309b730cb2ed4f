package statefun

import (
	"errors"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/protofield"
)

var errNotUTF8 = errors.New("a text is not UTF-8")

// viewText returns the value of a string field, without a copy.
func viewText(f protofield.Field) (string, error) {
	b, err := f.Text()
	return view(b), err
}

// parseAddress reads an Address, whose strings are views of b.
func parseAddress(b []byte) (a protocol.Address, err error) {
	for len(b) > 0 {
		var f protofield.Field
		if f, b, err = protofield.Next(b); err != nil {
			return a, err
		}
		switch {
		case f.IsBytes(1):
			a.Type.Namespace, err = viewText(f)
		case f.IsBytes(2):
			a.Type.Name, err = viewText(f)
		case f.IsBytes(3):
			a.ID, err = viewText(f)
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
