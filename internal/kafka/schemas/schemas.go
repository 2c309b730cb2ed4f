// Package schemas turns the values of topics with a schema registry into JSON, and JSON into such values. It knows Avro, Protobuf and
// JSON Schema. It does no I/O: package registry finds the schema that a value was written with.
//
// Functions see the fields that the producer wrote, so a value is read with the schema of its writer alone. What a value says about
// sizes is not believed: its depth and the size of its JSON are bounded.
package schemas

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// A Format is a language of schemas, by the name that registries give it.
type Format string

// The formats of registries. A registry that names none means Avro.
const (
	Avro     Format = "AVRO"
	Protobuf Format = "PROTOBUF"
	JSON     Format = "JSON"
)

// A Reference is another schema that a schema uses, by the name under which it is imported.
type Reference struct{ Name, Text string }

// ErrTooLarge means that a value has more bytes as JSON than the caller allows.
var ErrTooLarge = errors.New("the value is too large as JSON")

// A Schema reads and writes values. Several goroutines may use it.
type Schema struct {
	codec
	names UnionNames
	// DebeziumTime is the first of Debezium's types in the schema whose values are numbers without a unit.
	DebeziumTime string
}

// UnionNames says which values of Avro's unions have the name of their branch in JSON. The words are those of modules. The zero value
// names those that would otherwise be written as another branch, except numbers.
type UnionNames string

// The other ways to name branches.
const (
	NamesAlways UnionNames = "always" // all are read with a name, and none is written that fits several branches and has no name
	NamesNever  UnionNames = "never"  // none is read with a name
)

// WithUnionNames gives the same schema with that way to name branches.
func (s *Schema) WithUnionNames(names UnionNames) *Schema {
	if avro, is := s.codec.(*avroSchema); is {
		return &Schema{&avroSchema{avro.root, names}, names, s.DebeziumTime}
	}
	return &Schema{s.codec, names, s.DebeziumTime}
}

// codec is one format's part of a Schema; the methods of Schema have the contracts.
type codec interface {
	decode(dst, value []byte, limit int) (json []byte, name string, err error)
	decodeKey(value []byte) (string, error)
	encode(dst, json []byte, message string) ([]byte, error)
	encodeKey(dst []byte, key string) ([]byte, error)
}

// The bounds of a schema. Libraries take longer and longer for each level, as its name has those of all levels around it.
const (
	maxSchema     = 1 << 20 // bytes; each reference may have as many
	maxReferences = 100
	maxNesting    = 200 // brackets in each other
)

// Parse reads a schema. Its references must include those of its references, in any order. For the largest schemas this takes about a
// second, so nobody should wait for it who has other work.
func Parse(format Format, text string, references []Reference) (*Schema, error) {
	if len(references) > maxReferences {
		return nil, fmt.Errorf("it has %d references, %d are allowed", len(references), maxReferences)
	}
	if err := checkSize(format, text); err != nil {
		return nil, err
	}
	for _, r := range references {
		if err := checkSize(format, r.Text); err != nil {
			return nil, fmt.Errorf("reference %s: %w", r.Name, err)
		}
	}
	text, references = Normalize(format, text), slices.Clone(references)
	for i := range references {
		references[i].Text = Normalize(format, references[i].Text)
	}
	var c codec
	var err error
	switch format {
	case Avro, "":
		c, err = parseAvro(text, references)
	case Protobuf:
		c, err = parseProtobuf(text, references)
	case JSON:
		c, err = parseJSONSchema(text, references)
	default:
		err = fmt.Errorf("schemas of the format %s are not known", format)
	}
	if err != nil {
		return nil, err
	}
	return &Schema{codec: c, DebeziumTime: debeziumTime.FindString(text)}, nil
}

var debeziumTime = regexp.MustCompile(`io\.debezium\.time\.(Micro|Nano)?(Date|Time|Timestamp|Duration)\b`)

// Normalize removes from the text of a schema what editors and people add, and not every client takes: a byte order mark, and in Avro
// the comments that its parser for Java allows. Lines keep their numbers.
func Normalize(format Format, text string) string {
	text = strings.TrimPrefix(text, byteOrderMark)
	if format == Avro || format == "" {
		return withoutComments(text)
	}
	return text
}

func checkSize(format Format, text string) error {
	if len(text) > maxSchema {
		return fmt.Errorf("the schema has %d bytes, %d are allowed", len(text), maxSchema)
	}
	if format == Protobuf {
		text = strings.NewReplacer(`"`, "", `\`, "").Replace(text) // a quote in one of its comments begins no string, so all brackets count
	}
	if nesting([]byte(Normalize(format, text))) > maxNesting {
		return fmt.Errorf("the schema is nested more than %d levels deep", maxNesting)
	}
	return nil
}

// Decode appends a value as JSON to dst, at most limit bytes, and gives the short name of the record that it is, for topics with
// several types. The name is empty if the value has no named type. The value is what follows the registry's prefix: for Protobuf it
// begins with the indexes of the message.
func (s *Schema) Decode(dst, value []byte, limit int) (json []byte, name string, err error) {
	return s.decode(dst, value, limit)
}

// DecodeKey gives the id of the address that a key stands for. The same key has the same id whatever the version of its schema.
func (s *Schema) DecodeKey(value []byte) (id string, err error) { return s.decodeKey(value) }

// Encode appends the value that JSON stands for to dst. Of a Protobuf schema, message is the full name of the message to write; empty
// means the first.
func (s *Schema) Encode(dst, json []byte, message string) ([]byte, error) {
	out, err := s.encode(dst, json, message)
	if _, isAvro := s.codec.(*avroSchema); err == nil || isAvro || s.names == NamesAlways || !recordName.Match(json) || checkJSON(json) != nil {
		return out, err
	}
	kept := 0
	if _, isProtobuf := s.codec.(*protoSchema); isProtobuf {
		kept = bytes.IndexByte(json, '{') + 1 // the name of the whole value selects its message
	}
	out, second := s.encode(dst, slices.Concat(json[:kept], recordName.ReplaceAll(json[kept:], []byte("{"))), message)
	if second != nil && second.Error() != err.Error() {
		return dst, fmt.Errorf("%w; without its members %s: %w", err, typeMember, second)
	}
	return out, second
}

// recordName matches the beginning of an object with the name of an Avro record. A function may pass that on to a schema of another
// format, which has no room for the name.
var recordName = regexp.MustCompile(`\{\s*"` + typeMember + `"\s*:\s*"[\w.$]+"\s*,?`)

// EncodeKey appends the key of an id to dst: the id itself, or a record whose only field it is.
func (s *Schema) EncodeKey(dst []byte, key string) ([]byte, error) { return s.encodeKey(dst, key) }

// Message gives the full name of a value's Protobuf message, and the message without the indexes before it.
func (s *Schema) Message(value []byte) (fullName string, message []byte, err error) {
	file, is := s.codec.(*protoSchema)
	if !is {
		return "", nil, errors.New("the schema is not in Protobuf")
	}
	descriptor, message, err := file.message(value)
	if err != nil {
		return "", nil, err
	}
	return string(descriptor.FullName()), message, nil
}
