package ingress

import (
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// What the serializers of a schema registry write, as their users' producers send it.
const (
	avroCarol   = "\x00\x00\x00\x00\x01\x0acarol"
	avroAb      = "\x00\x00\x00\x00\x01\x04ab" // as long as a number
	avroX300    = "\x00\x00\x00\x01\x2c\x02x"
	avroAccents = "\x00\x00\x01\x86\xa1\x0ccaf\xc3\xa9s" // schema 100001; the whole is no UTF-8
	jsonSchema  = "\x00\x00\x00\x00\x07{\"name\": \"x\"}"
	apicurio    = "\x00\x00\x00\x00\x00\x00\x00\x00\x07{\"name\": \"x\"}"
)

func TestKeysOfASchemaRegistryAreNamed(t *testing.T) {
	for _, key := range []string{avroCarol, avroAb, avroX300, avroAccents, jsonSchema} {
		for _, format := range []module.KeyFormat{"", module.KeyLong} {
			if key == avroAb && format == module.KeyLong {
				continue // 8 bytes are a number when the module says so
			}
			var said string
			d := formatted("a/b", module.Format{Key: format})
			d.Advise(func(about, advice string) { said += about + ": " + advice })
			if _, err := d.Decode(record([]byte(key), []byte{})); err != nil {
				said += err.Error()
			}
			if !strings.Contains(said, "prefix of a schema registry (schema ") || strings.Contains(said, "keyFormat of the topic to") {
				t.Errorf("key %q as %q: %q", key, format, said)
			}
		}
	}
	for _, key := range []string{"\x00\x00\x00\x00\x00\x00\x00A", "\x00\x00\x01\x0b\x4f\x65\x68\x00", "\x00\x00\x00\x05", "bob", "", "\x00"} {
		if schema := keySchema([]byte(key)); schema != 0 {
			t.Errorf("key %q has schema %d", key, schema)
		}
	}
}

func TestValuesOfASchemaRegistryAreNamed(t *testing.T) {
	for _, test := range []struct {
		typename string
		format   module.ValueFormat
		value    string
		want     string
	}{
		{"shop/order", module.ValueJSON, jsonSchema, "it is JSON behind the prefix of a schema registry (schema 7, 5 bytes): set valueFormat: registry"},
		{"shop/order", module.ValueJSON, apicurio, "(schema 7, 9 bytes)"},
		{protocol.TypeString, module.ValueJSON, avroCarol, "it is data behind the prefix of a schema registry (schema 1, 5 bytes)"},
		{protocol.TypeInt, module.ValueText, avroCarol, "prefix of a schema registry"},
		{protocol.TypeInt, module.ValueProtobuf, avroCarol, "prefix of a schema registry"},
	} {
		_, err := formatted(test.typename, module.Format{Value: test.format}).Decode(record([]byte("k"), []byte(test.value)))
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s as %s %q: %v, want %q", test.typename, test.format, test.value, err, test.want)
		}
	}
}

// An empty value in the place of a tombstone would keep the key in a compacted topic for ever.
func TestATombstoneIsNotToBecomeAnEmptyValue(t *testing.T) {
	_, err := formatted("a/b", module.Format{}).Decode(record([]byte("k"), nil))
	if err == nil || !strings.Contains(err.Error(), "tombstones of the topic to skip") || strings.Contains(err.Error(), "empty value") {
		t.Errorf("%v", err)
	}
}
