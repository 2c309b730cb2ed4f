package protocol

import (
	"encoding/binary"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/protofield"
)

// count returns how often each of the length-delimited fields 1 to 4 occurs in b.
func count(b []byte) (n [5]int, err error) {
	for len(b) > 0 {
		var f protofield.Field
		if f, b, err = protofield.Next(b); err != nil {
			return n, err
		}
		if f.Number < 5 && f.Type == protowire.BytesType {
			n[f.Number]++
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
