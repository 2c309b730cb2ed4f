package values

import (
	"bytes"
	"encoding/hex"
	"math"
	"strconv"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

func TestValuesOfTheSDKsTypesAreTheirWrapperMessages(t *testing.T) {
	tests := []struct {
		name, typename, text, golden string
	}{
		{"string", String, "Ada", "0a03416461"},
		{"empty string is no bytes", String, "", ""},
		{"string beyond ASCII", String, "ä", "0a02c3a4"},
		{"int", Int, "3", "0d03000000"},
		{"negative int", Int, "-1", "0dffffffff"},
		{"zero int is no bytes", Int, "0", ""},
		{"long", Long, "4294967296", "090000000001000000"},
		{"negative long", Long, "-2", "09feffffffffffffff"},
		{"true", Bool, "true", "0801"},
		{"false is no bytes", Bool, "false", ""},
		{"float", Float, "1.5", "0d0000c03f"},
		{"minus zero is not the default", Float, "-0", "0d00000080"},
		{"double", Double, "-0.5", "09000000000000e0bf"},
		{"text of another type as it is", "shop/order", `{"a":1}`, hex.EncodeToString([]byte(`{"a":1}`))},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			b, err := Encode(tt.typename, tt.text)
			if err != nil {
				t.Fatal(err)
			}
			if b == nil || hex.EncodeToString(b) != tt.golden {
				t.Errorf("encoded %x (nil: %v), want %s", b, b == nil, tt.golden)
			}
			text, err := Decode(tt.typename, b)
			if err != nil || text != tt.text {
				t.Errorf("decoded %q, %v, want %q", text, err, tt.text)
			}
		})
	}
}

func TestValuesThatAreNotOfTheTypeAreRefused(t *testing.T) {
	for _, tt := range []struct{ typename, text string }{
		{Int, "x"}, {Int, "2147483648"}, {Int, ""}, {Long, "1.5"}, {Bool, "yes"}, {Float, "1e99"}, {Double, "one"},
	} {
		if b, err := Encode(tt.typename, tt.text); err == nil || !strings.Contains(err.Error(), strconv.Quote(tt.text)) || !strings.Contains(err.Error(), tt.typename) {
			t.Errorf("%s %q: encoded %x, error %v", tt.typename, tt.text, b, err)
		}
	}
	for _, tt := range []struct{ typename, bytes string }{
		{String, "0d03000000"}, {Int, "0a03416461"}, {Int, "0d0300"}, {Long, "ff"}, {Bool, "0b"}, {String, "0a05416461"},
	} {
		b, _ := hex.DecodeString(tt.bytes)
		if text, err := Decode(tt.typename, b); err == nil {
			t.Errorf("%s %s: decoded %q", tt.typename, tt.bytes, text)
		}
	}
}

func TestUnknownFieldsArePassedOver(t *testing.T) {
	b, _ := hex.DecodeString("1001" + "0d01000000" + "1a0161" + "0d03000000")
	if text, err := Decode(Int, b); err != nil || text != "3" {
		t.Fatalf("decoded %q, %v, want the last field 1", text, err)
	}
}

func TestBytesThatAreNoTextAreShownInBase64(t *testing.T) {
	if text, _ := Decode("", []byte{0xff, 0}); text != "base64:/wA=" {
		t.Fatalf("shown %q", text)
	}
}

func FuzzDecode(f *testing.F) {
	types := []string{String, Int, Long, Bool, Float, Double}
	for i := range types {
		f.Add(i, []byte("\x0a\x03Ada"))
		f.Add(i, []byte("\x0d\x00\x00\xc0\x7f"))
		f.Add(i, []byte("\x09\x00\x00\x00\x00\x01\x00\x00\x00"))
	}
	f.Fuzz(func(t *testing.T, i int, b []byte) {
		typename := types[((i%len(types))+len(types))%len(types)]
		text, err := Decode(typename, b)
		if err != nil {
			return
		}
		again, err := Encode(typename, text)
		if err != nil {
			t.Fatalf("%s decoded to %q, which does not encode: %v", typename, text, err)
		}
		if back, err := Decode(typename, again); err != nil || back != text {
			t.Fatalf("%s %q became %q: %v", typename, text, back, err)
		}
	})
}

func FuzzEncodeDouble(f *testing.F) {
	f.Add(1.5)
	f.Add(math.Inf(-1))
	f.Fuzz(func(t *testing.T, v float64) {
		b, err := Encode(Double, strconv.FormatFloat(v, 'g', -1, 64))
		if err != nil {
			t.Fatal(err)
		}
		if math.IsNaN(v) {
			return
		}
		if want := protocol.SimpleFixed64(math.Float64bits(v)); math.Float64bits(v) != 0 && !bytes.Equal(b, want) {
			t.Fatalf("%v encoded as %x, want %x", v, b, want)
		}
	})
}
