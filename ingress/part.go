package ingress

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/schemas"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// A part is the field or the header that has the id or the type of a record.
type part struct {
	module.RecordPart
	path      []string
	protoPath []string // as the JSON of Protobuf spells path
	isType    bool
}

func newPart(of module.RecordPart, isType bool) part {
	p := part{RecordPart: of, path: of.Path(), isType: isType}
	for _, name := range p.path {
		words := strings.Split(name, "_")
		for i := 1; i < len(words); i++ {
			first := min(1, len(words[i]))
			words[i] = strings.ToUpper(words[i][:first]) + words[i][first:]
		}
		p.protoPath = append(p.protoPath, strings.Join(words, ""))
	}
	return p
}

// A document is the key or the value of a record as JSON.
type document struct {
	json []byte
	// The other fields are set for the format registry only.
	schema *knownSchema
	data   []byte // what follows the prefix
	name   string // of the schema's record
}

func (doc *document) isProtobuf() bool {
	if doc.schema == nil {
		return false
	}
	_, _, err := doc.schema.Message(doc.data)
	return err == nil
}

// check says why a document is no JSON.
func (doc *document) check() error {
	_, err := plainText(doc.json)
	if err == nil {
		err = checkJSON(doc.json)
	}
	if schema, _ := prefixOf(doc.json); err != nil && schema != 0 {
		return fmt.Errorf("it has the prefix of a schema registry (schema %d): give it the format registry", schema)
	}
	return err
}

// read returns the text of the part. That may be a view of the record or of the document.
func (p *part) read(r *kgo.Record, doc *document) ([]byte, error) {
	if p.Header != "" {
		return headerText(Header(r.Headers, p.Header))
	}
	text, err := p.readField(doc.json, p.path)
	if doc.schema == nil || !errors.Is(err, errMissing) && !errors.Is(err, errObject) {
		return text, err
	}
	if doc.isProtobuf() {
		return p.readField(doc.json, p.protoPath)
	}
	// The name of a union's branch may be in the way. An id must not depend on unionNames, or on the other branches of the union.
	bare, _, err := doc.schema.WithUnionNames(schemas.NamesNever).Decode(nil, doc.data, largestText)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errMalformed, err)
	}
	return p.readField(bare, p.path)
}

func (p *part) readField(text []byte, path []string) ([]byte, error) {
	field, err := findField(text, path)
	if err != nil {
		return nil, err
	}
	return fieldText(field, p.isType)
}

var errControl = errors.New("has control characters, so it looks like a binary number and not like text")

func headerText(value []byte) ([]byte, error) {
	value = bytes.TrimPrefix(value, byteOrderMark)
	switch {
	case value == nil:
		return nil, errMissing
	case len(value) == 0:
		return nil, errEmpty
	case !utf8.Valid(value):
		return nil, errNotText
	case slices.ContainsFunc(value, func(c byte) bool { return c < ' ' }):
		return nil, errControl
	}
	return value, nil
}

// lookalike names what a record has in the place of a missing part. It is empty if nothing is similar.
func (p *part) lookalike(r *kgo.Record, doc *document) string {
	for _, h := range r.Headers {
		if p.Header != "" && h.Key != p.Header && letters(h.Key) == letters(p.Header) {
			return fmt.Sprintf(" (it has the header %.100q)", h.Key)
		}
	}
	text := doc.json
	for i, name := range p.path {
		var members map[string]json.RawMessage
		if json.Unmarshal(text, &members) != nil {
			return " (only an object has fields)"
		}
		text = members[name]
		if text != nil {
			continue
		}
		if members["schema"] != nil && members["payload"] != nil {
			return " (it has a schema and a payload, which the formats debezium and connect-json read)"
		}
		for _, other := range slices.Sorted(maps.Keys(members)) {
			if letters(other) == letters(name) || letters(other) == letters(strings.Join(p.path[i:], "")) {
				return fmt.Sprintf(" (it has the field %.100s)", strings.ReplaceAll(other, ".", `\.`))
			}
		}
		break
	}
	return ""
}

// letters makes user_id, user.id and UserId the same.
func letters(name string) string {
	return strings.Map(func(c rune) rune {
		if unicode.IsPunct(c) || c == ' ' {
			return -1
		}
		return unicode.ToLower(c)
	}, name)
}
