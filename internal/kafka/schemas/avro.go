package schemas

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"sync"

	"github.com/twmb/avro"
)

// avroSchema is a schema in Avro.
type avroSchema struct{ root *avroType }

// avroType is a type as reader and writer need it: what is the same for all values is worked out once.
type avroType struct {
	kind      avroKind
	wide      bool        // what counts time in it is a long, not an int
	name      string      // full name of a record, an enum or a fixed type
	fields    []avroField // of a record
	types     []*avroType // branches of a union; the only one is that of the items of an array and of the values of a map
	symbols   []string    // of an enum
	size      int         // of a fixed type; -1: the length stands before the bytes
	precision int         // digits of a decimal
	scale     int         // digits after its point; digits after the seconds of a time
}

type avroField struct {
	name     string
	json     string // what stands before the value: `,"name":`
	kind     *avroType
	standard func() ([]byte, error) // writes the default; nil: there is none
}

type avroKind uint8

const (
	avroNull avroKind = iota + 1
	avroBoolean
	avroInt
	avroLong
	avroFloat
	avroDouble
	avroBytes // fixed, too
	avroString
	avroEnum
	avroArray
	avroMap
	avroRecord
	avroUnion
	// Logical types.
	avroDecimal
	avroUUID // sixteen bytes; as a string it is a string
	avroDate
	avroTime
	avroTimestamp
	avroLocalTimestamp // without a time zone
)

var avroKinds = map[string]avroKind{
	"null": avroNull, "boolean": avroBoolean, "int": avroInt, "long": avroLong, "float": avroFloat, "double": avroDouble,
	"bytes": avroBytes, "string": avroString, "fixed": avroBytes, "enum": avroEnum, "array": avroArray, "map": avroMap,
	"record": avroRecord, "error": avroRecord, "union": avroUnion,
}

func parseAvro(text string, references []Reference) (*avroSchema, error) {
	text, references = boundDefaults(text, references)
	cache := &avro.SchemaCache{}
	done := map[string]bool{} // several references may lead to one schema
	// A schema can be parsed once those that it uses are: each round parses some, or none will ever be.
	for waiting := references; len(waiting) > 0; {
		var left []Reference
		var failed error
		for _, r := range waiting {
			if done[r.Text] {
				continue
			}
			if _, err := parseLenient(cache, r.Text); err != nil {
				left, failed = append(left, r), fmt.Errorf("reference %s: %w", r.Name, err)
				continue
			}
			done[r.Text] = true
		}
		if len(left) == len(waiting) {
			return nil, failed
		}
		waiting = left
	}
	schema, err := parseLenient(cache, text)
	if err != nil {
		return nil, err
	}
	named := &avroTypes{defined: map[string]*avroType{}}
	root := named.compile(schema.Root(), "")
	for _, use := range named.early {
		t := named.find(use.name, use.namespace)
		if t == nil {
			return nil, fmt.Errorf("it has no type %s", use.name)
		}
		*use.t = *t
	}
	return &avroSchema{root: root}, nil
}

// parseLenient also takes names and defaults that break Avro's rules: old versions of its libraries let them pass, and they do not
// change how values are written. If a default is wrong, the schema has none.
func parseLenient(cache *avro.SchemaCache, text string) (*avro.Schema, error) {
	anyName := avro.WithLaxNames(nil)
	schema, err := cache.Parse(text, anyName)
	if err == nil || !strings.Contains(err.Error(), "default") {
		return schema, err
	}
	var tree any
	if json.Unmarshal([]byte(text), &tree) != nil {
		return nil, err
	}
	dropDefaults(tree)
	bare, marshalErr := json.Marshal(tree)
	if marshalErr != nil {
		return nil, err
	}
	if schema, bareErr := cache.Parse(string(bare), anyName); bareErr == nil {
		return schema, nil
	}
	return nil, err
}

func dropDefaults(schema any) {
	switch s := schema.(type) {
	case []any:
		for _, one := range s {
			dropDefaults(one)
		}
	case map[string]any:
		delete(s, "default")
		for _, key := range []string{"fields", "type", "items", "values"} {
			dropDefaults(s[key])
		}
	}
}

// avroTypes are the named types that were met.
type avroTypes struct {
	defined map[string]*avroType // by full name
	early   []earlyUse
}

// An earlyUse is that of a name before its definition. Its type is filled in at the end.
type earlyUse struct {
	name, namespace string
	t               *avroType
}

func (named *avroTypes) find(name, namespace string) *avroType {
	return cmp.Or(named.defined[namespace+"."+name], named.defined[strings.TrimPrefix(name, ".")])
}

// isName reports whether a node stands for a named type, which may be called map or array, too.
func (named *avroTypes) isName(node *avro.SchemaNode, namespace string) bool {
	switch node.Type {
	case "array", "map":
		return node.Items == nil && node.Values == nil
	case "record", "error", "enum", "fixed":
		return node.Name == ""
	case "union":
		return len(node.Branches) == 0 && named.find(node.Type, namespace) != nil
	}
	return avroKinds[node.Type] == 0
}

func (named *avroTypes) compile(node *avro.SchemaNode, namespace string) *avroType {
	if named.isName(node, namespace) {
		t := named.find(node.Type, namespace)
		if t == nil {
			t = &avroType{}
			named.early = append(named.early, earlyUse{node.Type, namespace, t})
		}
		return t
	}
	kind := avroKinds[node.Type]
	t := &avroType{kind: kind, size: -1, symbols: node.Symbols}
	if node.Type == "fixed" {
		t.size = node.Size
	}
	if kind == avroRecord || kind == avroEnum || t.size >= 0 {
		t.name = node.Name
		if !strings.Contains(t.name, ".") && node.Namespace != "" {
			t.name = node.Namespace + "." + t.name
		}
		named.defined[t.name] = t
		namespace = t.name[:max(strings.LastIndexByte(t.name, '.'), 0)]
	}
	if node.OkLogicalType() {
		t.logical(node)
	}
	for i := range node.Fields {
		t.fields = append(t.fields, named.field(&node.Fields[i], namespace))
	}
	for i := range node.Branches {
		t.types = append(t.types, named.compile(&node.Branches[i], namespace))
	}
	switch kind {
	case avroArray:
		t.types = []*avroType{named.compile(node.Items, namespace)}
	case avroMap:
		t.types = []*avroType{named.compile(node.Values, namespace)}
	}
	return t
}

func (named *avroTypes) field(node *avro.SchemaField, namespace string) avroField {
	json := string(appendString([]byte(","), node.Name)) + ":"
	f := avroField{name: node.Name, json: json, kind: named.compile(&node.Type, namespace)}
	if node.HasDefault {
		f.standard = sync.OnceValues(func() ([]byte, error) {
			schema, err := node.Type.Schema(avro.WithLaxNames(nil))
			if err != nil {
				return nil, err
			}
			return schema.Encode(node.Default)
		})
	}
	return f
}

// logical makes t the logical type of a node, unless its values look like those of the type under it.
func (t *avroType) logical(node *avro.SchemaNode) {
	t.wide = node.Type == "long"
	name, local := strings.CutPrefix(node.LogicalType, "local-")
	name, unit, _ := strings.Cut(name, "-")
	digits := map[string]int{"millis": 3, "micros": 6, "nanos": 9}[unit]
	switch {
	case name == "decimal":
		t.kind, t.precision, t.scale = avroDecimal, node.Precision, node.Scale
	case name == "uuid" && t.size == 16:
		t.kind = avroUUID
	case name == "date":
		t.kind = avroDate
	case name == "time":
		t.kind, t.scale = avroTime, digits
	case name == "timestamp" && local:
		t.kind, t.scale = avroLocalTimestamp, digits
	case name == "timestamp":
		t.kind, t.scale = avroTimestamp, digits
	}
}

// shortName is the name without its namespace.
func shortName(full string) string { return full[strings.LastIndexByte(full, '.')+1:] }
