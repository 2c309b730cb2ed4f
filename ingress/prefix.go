package ingress

import (
	"encoding/binary"
	"encoding/json"
	"fmt"

	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// Serializers of a schema registry write a 0 and the id of the schema before the data: in 4 bytes, as Confluent does, or in 8, as
// older ones of Apicurio do.
const (
	registryPrefix     = 1 + 4
	longRegistryPrefix = 1 + 8
)

// prefixOf is the id of the schema that stands before the data of a key or a value; 0: there is none.
func prefixOf(b []byte) (schema uint64, data []byte) {
	if len(b) <= registryPrefix || b[0] != 0 {
		return 0, nil
	}
	schema = uint64(binary.BigEndian.Uint32(b[1:]))
	if schema != 0 {
		return schema, b[registryPrefix:]
	}
	if len(b) <= longRegistryPrefix {
		return 0, nil
	}
	return binary.BigEndian.Uint64(b[1:]), b[longRegistryPrefix:]
}

// keySchema is prefixOf for a key, which may be a number too: that of a Java serializer also begins with 0.
func keySchema(key []byte) uint64 {
	schema, data := prefixOf(key)
	if len(key) == 8 && !isAvroText(data) && !json.Valid(data) {
		return 0
	}
	return schema
}

// isAvroText reports whether data is a string of Avro: twice its length, and so many bytes of text.
func isAvroText(data []byte) bool {
	length, n := binary.Varint(data)
	return n > 0 && length > 0 && length == int64(len(data)-n) && wording.Printable(string(data[n:]))
}

// ofRegistry says what to do with keys that a registry's serializer wrote.
func ofRegistry(schema uint64) string {
	return fmt.Sprintf("it begins with the prefix of a schema registry (schema %d). "+
		"Such a key changes when its schema gets a new version, and the function then begins without its state: "+
		"set keyFormat: registry for the topic", schema)
}

// registryValue says what to do with a value that a registry's serializer wrote; "" when none did.
func registryValue(value []byte) string {
	schema, data := prefixOf(value)
	if schema == 0 {
		return ""
	}
	what := "data"
	if json.Valid(data) {
		what = "JSON"
	}
	return fmt.Sprintf("it is %s behind the prefix of a schema registry (schema %d, %d bytes): set valueFormat: registry for the topic, "+
		"or valueFormat: bytes and a valueType of your own if the function decodes it", what, schema, len(value)-len(data))
}
