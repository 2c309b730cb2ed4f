package module

import (
	"fmt"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// A Format says how the bytes of a topic's records and the ids and values of functions become each other.
type Format struct {
	Key KeyFormat
	// Value of an egress is ValueRegistry, or nothing: then the value of a record is the bytes that the function gives.
	Value ValueFormat
}

// A KeyFormat says how the key of a record is the id of a function. Two keys never have one id, except with KeyLossyText.
type KeyFormat string

// The formats of keys. None given is KeyText.
const (
	KeyText   KeyFormat = "text"   // the key is UTF-8, and the id is the same text
	KeyLong   KeyFormat = "long"   // 8 bytes, big endian, as Java's LongSerializer writes; the id has decimal digits
	KeyInt    KeyFormat = "int"    // 4 bytes, as IntegerSerializer writes
	KeyHex    KeyFormat = "hex"    // any bytes; the id has two lower-case digits a byte
	KeyBase64 KeyFormat = "base64" // any bytes; the id is standard base64 with padding
	KeyUUID   KeyFormat = "uuid"   // 16 bytes, big endian; the id is the UUID in lower case, with its dashes
	// KeyLossyText is UTF-8 with replacement characters where it is not, which is what StateFun does. Keys may share an id.
	KeyLossyText KeyFormat = "lossy-text"
	// KeyConnectJSON is JSON as Kafka Connect writes it, with or without its schema. Both 7 and {"id": 7} give the id 7.
	// A decimal stays base64, because states are stored under such ids.
	KeyConnectJSON KeyFormat = "connect-json"
	// KeyConnectDecimals is KeyConnectJSON with the digits of decimals, as values have them.
	KeyConnectDecimals KeyFormat = "connect-json-decimals"
	// KeyDebezium is KeyConnectJSON with the conversions of ValueDebezium, whose default it is.
	KeyDebezium KeyFormat = "debezium"
	// KeyRegistry was written with a schema registry. Package registry reads it.
	KeyRegistry KeyFormat = "registry"
)

// A ValueFormat says what the values of an ingress topic are.
type ValueFormat string

// The formats of values. Without one they are passed like ValueBytes, with a warning when that looks like a mistake.
const (
	ValueBytes    ValueFormat = "bytes"    // passed as they are, unchecked
	ValueText     ValueFormat = "text"     // UTF-8, made a value of the simple type that the topic has
	ValueJSON     ValueFormat = "json"     // the same with JSON
	ValueProtobuf ValueFormat = "protobuf" // passed as they are; a value of a simple type is checked
	// ValueConnectJSON is ValueJSON without the schema that Kafka Connect writes around it.
	ValueConnectJSON ValueFormat = "connect-json"
	// ValueDebezium is ValueConnectJSON with times, decimals and JSON converted by their schema, and
	// without the columns for which Debezium has written a placeholder.
	ValueDebezium ValueFormat = "debezium"
	// ValueRegistry was written with a schema registry, and functions get JSON.
	ValueRegistry ValueFormat = "registry"
)

var (
	egressKeyFormats = []string{string(KeyText), string(KeyLong), string(KeyInt), string(KeyHex), string(KeyBase64), string(KeyUUID), string(KeyRegistry)}
	// The formats that only an ingress has cannot be written back.
	ingressKeyFormats = append(slices.Clone(egressKeyFormats), string(KeyConnectJSON), string(KeyConnectDecimals), string(KeyDebezium), string(KeyLossyText))
	valueFormats      = []string{
		string(ValueText), string(ValueJSON), string(ValueProtobuf), string(ValueBytes), string(ValueRegistry), string(ValueConnectJSON), string(ValueDebezium),
	}
	egressValueFormats = []string{string(ValueBytes), string(ValueRegistry)}
)

// otherWords are what Kafka's serializers, Connect's converters and ksqlDB call the formats.
var otherWords = map[string]string{
	"string": "text", "utf-8": "text", "utf8": "text", "integer": "int", "bigint": "long", "hexadecimal": "hex", "bytearray": "bytes",
}

// ParseFormat reads the formats of an ingress topic by their words in a module; empty ones are the defaults.
func ParseFormat(key, value string) (f Format, err error) {
	if key != "" {
		key, err = formatWord(key, ingressKeyFormats)
	}
	if err == nil && value != "" {
		value, err = formatWord(value, valueFormats)
	}
	return Format{KeyFormat(key), ValueFormat(value)}.withDefaultKey(), err
}

// withDefaultKey lets one word stand for Debezium's keys and values.
func (f Format) withDefaultKey() Format {
	if f.Key == "" && f.Value == ValueDebezium {
		f.Key = KeyDebezium
	}
	return f
}

func (o *object) format(key, otherwise string, words []string) string {
	return read(o, key, otherwise, func(s string) (string, error) { return formatWord(s, words) })
}

// formatWord reads one of the words, in any letter case. The class name of a serializer, as in key.serializer, counts as its word.
func formatWord(s string, words []string) (string, error) {
	word := strings.ToLower(strings.TrimSpace(s))
	if confluentClass.MatchString(word) {
		word = string(ValueRegistry)
	}
	word = word[strings.LastIndexByte(word, '.')+1:]
	if word == "uuidserializer" || word == "uuiddeserializer" { // Kafka's classes write a UUID as text
		word = string(KeyText)
	}
	for _, class := range []string{"deserializer", "serializer", "converter"} {
		word = strings.TrimSuffix(word, class)
	}
	if same, ok := otherWords[word]; ok {
		word = same
	}
	for _, known := range words {
		if word == known {
			return known, nil
		}
	}
	if slices.Contains(schemaWords, word) {
		return "", fmt.Errorf("%q is unknown: use registry, which finds out from the registry whether it is Avro, Protobuf or JSON", s)
	}
	return "", fmt.Errorf("%q is unknown: use %s", s, choice(words))
}

// schemaWords are what people write for data with a schema.
var schemaWords = []string{"avro", "json-schema", "jsonschema", "json_schema", "confluent", "schema-registry"}

// recordFormat reads the formats of an ingress, which hold for all its topics, or those of a topic.
func (o *object) recordFormat(f Format) Format {
	f.Key = KeyFormat(o.format("keyFormat", string(f.Key), ingressKeyFormats))
	f.Value = ValueFormat(o.format("valueFormat", string(f.Value), valueFormats))
	o.javaFormats()
	if _, ok := o.fields["messageType"]; ok && f.Value != "" && f.Value != ValueBytes && f.Value != ValueProtobuf {
		o.blame("valueFormat", "the records of this ingress are protobuf messages, whose fields say where they go", "remove it")
	}
	if n, ok := o.fields["valueType"]; ok {
		n.checkValueType(f.Value)
	}
	return f
}

// javaFormats explains the settings of Java programs that say the same.
func (o *object) javaFormats() {
	for _, key := range []string{"key.serializer", "key.deserializer", "key.converter"} {
		o.misplaced(key, "write keyFormat")
	}
	for _, key := range []string{"value.serializer", "value.deserializer", "value.converter"} {
		o.misplaced(key, "write valueFormat")
	}
}

// checkValueType warns of the type in a file. programTopic warns of the type that a program gives.
func (f field) checkValueType(format ValueFormat) {
	text, ok := f.yaml.(*ast.StringNode)
	if !ok || f.source.program != nil {
		return
	}
	const wayOut = "write valueFormat: text or json when the producers send that, protobuf when they use the types of an SDK"
	if message, hint := valueTypeWarning(text.Value, format, wayOut); message != "" {
		f.r.warn(f.node.at, f.named(message), hint)
	}
}

// valueTypeWarning warns of a simple type whose producers may not know that its values are protobuf messages. Saying what
// they write silences it, and wayOut tells the reader how. The message is empty if there is no warning.
func valueTypeWarning(valueType string, format ValueFormat, wayOut string) (message, hint string) {
	switch {
	case !strings.HasPrefix(valueType, protocol.SimpleTypes+"/"):
	case !protocol.IsSimpleType(valueType):
		return fmt.Sprintf("%s is not a type of the SDKs: use %s", valueType, choice(protocol.SimpleTypeNames())), didYouMean(valueType, protocol.SimpleTypeNames())
	case format == "":
		return fmt.Sprintf("a function reads %s from a protobuf message, not from plain text", valueType), wayOut
	}
	return "", ""
}
