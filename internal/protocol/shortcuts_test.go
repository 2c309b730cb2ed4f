package protocol

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
)

func TestAppendHeadWritesAsProtowireDoes(t *testing.T) {
	for num := range protowire.Number(2048) {
		for _, size := range []int{0, 127, 128, 1<<14 - 1, 1 << 14, 1 << 30} {
			want := protowire.AppendVarint(protowire.AppendTag(nil, num, protowire.BytesType), uint64(size))
			if got := appendHead(nil, num, size); !bytes.Equal(got, want) {
				t.Fatalf("field %d of %d bytes begins with %x, want %x", num, size, got, want)
			}
		}
	}
}

// variants returns b cut off at each place, with each byte changed in some ways, and with a further field.
func variants(b []byte) (all [][]byte) {
	for i := range b {
		all = append(all, b[:i:i])
		for _, flip := range []byte{1, 2, 8, 0x10, 0x80} {
			all = append(all, slices.Concat(b[:i], []byte{b[i] ^ flip}, b[i+1:]))
		}
	}
	for num := range protowire.Number(5) {
		all = append(all, appendText(slices.Clone(b), num, "x"))
	}
	return append(all, b)
}

func TestAUsualRecordIsWhatTheParserOfTypedValuesFinds(t *testing.T) {
	argument := AppendTypedValue(nil, KafkaProducerRecordType, []byte("record"))
	if _, usual := UsualRecord(argument); !usual {
		t.Error("the record of an SDK is not a usual one")
	}
	for _, b := range variants(argument) {
		typename, _, want, err := ParseTypedValue(b)
		if got, usual := UsualRecord(b); usual && (err != nil || typename != KafkaProducerRecordType || !bytes.Equal(got, want)) {
			t.Errorf("%q is read as %q, and by the parser as %s %q, %v", b, got, typename, want, err)
		}
	}
}

func TestTheTypeOfAStateIsSpelledAsItIsParsed(t *testing.T) {
	for _, s := range []string{"a", "/", "//", "a/", "/b", "a/b", "a/b/", "a//b", "a/b/c"} {
		want, wantErr := ParseTypeName(s)
		if got, err := stateType(s); (err != nil) != (wantErr != nil) || err == nil && got != want.String() {
			t.Errorf("%q is spelled %q, %v", s, got, err)
		}
	}
}

func TestANameThatWasCopiedBeforeIsStillChecked(t *testing.T) {
	for _, name := range []string{"\xff", strings.Repeat("\xff", longestName+1)} {
		if _, isText := checkedName([]byte(CopyName(name))); isText {
			t.Errorf("%q is taken for UTF-8", name)
		}
	}
}
