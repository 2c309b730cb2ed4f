package protofield

import (
	"bytes"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
)

func TestNextReadsEachBeginningAsProtowireDoes(t *testing.T) {
	b := bytes.Repeat([]byte{1}, 300)
	for first := range 1 << 16 {
		b[0], b[1] = byte(first>>8), byte(first)
		num, typ, n := protowire.ConsumeField(b)
		f, rest, err := Next(b)
		if (err != nil) != (n < 0) || err == nil && (!f.Is(num, typ) || len(rest) != len(b)-n) {
			t.Fatalf("%x is read as %v, %v", b[:2], f, err)
		}
		_, _, tag := protowire.ConsumeTag(b)
		if want, _ := protowire.ConsumeVarint(b[max(tag, 0):]); err == nil && f.IsVarint(num) && f.Varint() != want {
			t.Fatalf("%x is read as %d, want %d", b[:2], f.Varint(), want)
		}
	}
}

func TestADamagedValueHasTheNumberOfItsField(t *testing.T) {
	for message, want := range map[string]protowire.Number{"\x1a\x05ab": 3, "\x21abc": 4, "\x80": 0, "": 0} {
		if f, _, err := Next([]byte(message)); err == nil || f.Number != want {
			t.Errorf("%x is read as %v, %v; want an error in field %d", message, f, err, want)
		}
	}
}
