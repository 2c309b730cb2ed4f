package module

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// keysOf are keys as their producers make them, without two that are the same.
func keysOf(f KeyFormat, seed uint64) (keys [][]byte) {
	rnd, seen := rand.New(rand.NewPCG(seed, 1)), map[string]bool{}
	for len(keys) < 2000 {
		key := binary.BigEndian.AppendUint64(nil, rnd.Uint64()>>rnd.IntN(64))
		switch f {
		case KeyInt:
			key = key[4:]
		case KeyHex, KeyBase64:
			key = key[rnd.IntN(8):]
		case KeyText:
			key = []byte(strings.ToValidUTF8(string(key), "é"))
		}
		if !seen[string(key)] {
			seen[string(key)], keys = true, append(keys, key)
		}
	}
	return keys
}

func TestEachKeyHasAnIDOfItsOwnFromWhichItCanBeWrittenBack(t *testing.T) {
	for _, f := range []KeyFormat{KeyText, KeyLong, KeyInt, KeyHex, KeyBase64} {
		t.Run(string(f), func(t *testing.T) {
			of := map[string][]byte{}
			for _, key := range keysOf(f, 7) {
				id, err := f.ID(key)
				if err != nil {
					t.Fatalf("%x: %v", key, err)
				}
				if other, taken := of[id]; taken {
					t.Fatalf("%x and %x have the id %q", key, other, id)
				}
				of[id] = key
				if back, err := f.Key(id); err != nil || !bytes.Equal(back, key) {
					t.Fatalf("%x became %q and then %x, %v", key, id, back, err)
				}
			}
		})
	}
}

func TestAKeyThatIsNoneOfItsFormatSaysWhatToSet(t *testing.T) {
	for _, test := range []struct {
		format KeyFormat
		key    string
		want   []string
	}{
		{"", "\x00\x00\x00\x00\x00\x00\x00\xc8", []string{"8 bytes", "00000000000000c8", "not UTF-8", "keyFormat", "long", "lossy-text"}},
		{KeyText, "\x00\x00\x00\xc8", []string{"4 bytes", "int if"}},
		{"", "\x80", []string{"1 byte,", "hex (or base64)"}},
		{KeyLong, "1234", []string{"4 bytes", "long takes 8"}},
		{KeyInt, "12345678", []string{"8 bytes", "int takes 4"}},
	} {
		_, err := test.format.ID([]byte(test.key))
		for _, want := range test.want {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s %x: %v, want %q", test.format, test.key, err, want)
			}
		}
	}
	for format, id := range map[KeyFormat]string{KeyLong: "9223372036854775808", KeyInt: "x", KeyHex: "abc", KeyBase64: "YQ=\n="} {
		if key, err := format.Key(id); err == nil || !strings.Contains(err.Error(), "keyFormat: "+string(format)) {
			t.Errorf("%s wrote %q as %x, %v", format, id, key, err)
		}
	}
}

// formatted is a module whose ingress and topic have further lines.
func formatted(valueType, ofIngress, ofTopic string) string {
	return `kind: io.statefun.kafka.v1/ingress
spec:
  id: a/in
  address: b:1
  consumerGroupId: g
` + ofIngress + `  topics:
    - topic: one
      valueType: ` + valueType + `
      targets: [tail/f]
` + ofTopic + tailEndpoint
}

func TestFormatsAreReadInTheWordsOfKafka(t *testing.T) {
	for word, want := range map[string]KeyFormat{
		"long": KeyLong, "LONG": KeyLong, "org.apache.kafka.common.serialization.LongSerializer": KeyLong, "IntegerDeserializer": KeyInt,
		"UTF-8": KeyText, "String": KeyText, "Base64": KeyBase64, "hexadecimal": KeyHex, "lossy-text": KeyLossyText,
	} {
		m := mustLoad(t, formatted("a/b", "  keyFormat: "+word+"\n  valueFormat: JSON\n", "      valueFormat: text\n"))
		if got := m.Ingresses[0].Topics[0].Format; got != (Format{want, ValueText}) {
			t.Errorf("%s: %+v, want %s", word, got, want)
		}
	}
	m := mustLoad(t, egressText("  keyFormat: Long\n")+tail)
	if got := m.Egresses[0].Format.Key; got != KeyLong {
		t.Errorf("egress: %q", got)
	}
}

func TestFormatsThatAreNoneAreRefusedWithTheList(t *testing.T) {
	for name, test := range map[string]struct{ text, want string }{
		"a key":              {formatted("a/b", "  keyFormat: avro\n", ""), `"avro" is unknown: use registry`},
		"a value":            {formatted("a/b", "", "      valueFormat: avro\n"), `"avro" is unknown: use registry`},
		"Java's setting":     {formatted("a/b", "  key.deserializer: LongDeserializer\n", ""), "write keyFormat"},
		"an egress":          {egressText("  keyFormat: lossy-text\n") + tail, "use text, long, int, hex, base64, uuid or registry"},
		"values of egresses": {egressText("  valueFormat: json\n") + tail, "bytes that the function gives"},
	} {
		if _, err := loadText(t, test.text, Options{Strict: true}); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v, want %q", name, err, test.want)
		}
	}
}

func warningsOf(m *Module) string {
	var all []string
	for _, w := range m.Warnings {
		all = append(all, w.Error())
	}
	return strings.Join(all, "\n")
}

func TestASimpleTypeWithoutAFormatIsWarnedOf(t *testing.T) {
	for _, test := range []struct{ valueType, line, want string }{
		{protocol.TypeString, "", "module.yaml:8: spec.topics[0].valueType: a function reads io.statefun.types/string from a protobuf message"},
		{protocol.TypeInt, "      valueFormat: protobuf\n", ""},
		{protocol.TypeInt, "      valueFormat: bytes\n", ""},
		{protocol.TypeInt, "      valueFormat: text\n", ""},
		{"io.statefun.types/boolean", "", `did you mean "io.statefun.types/bool"?`},
		{"shop/order", "", ""},
	} {
		if got := warningsOf(mustLoad(t, formatted(test.valueType, "", test.line))); !strings.Contains(got, test.want) || test.want == "" && got != "" {
			t.Errorf("%s %s: %q, want %q", test.valueType, test.line, got, test.want)
		}
	}
}

func TestATimeoutThatStateFunNeverReadsIsNoError(t *testing.T) {
	m := mustLoad(t, egressText("  deliverySemantic: {type: at-least-once, transactionTimeoutMillis: 15min}\n")+tail)
	if got := warningsOf(m); !strings.Contains(got, `"transactionTimeoutMillis" has no effect: it belongs to type exactly-once`) {
		t.Errorf("warnings %q", got)
	}
}

func TestTopicsOfAnEgressAreThoseOfItsFunctions(t *testing.T) {
	_, err := loadText(t, egressText("  topics: [out]\n")+tail, Options{Strict: true})
	if err == nil || !strings.Contains(err.Error(), "functions name the topic") {
		t.Error(err)
	}
}
