package connectjson

import (
	"encoding/json"
	"strconv"
	"sync"
)

// A schemaType says where a value has logical types and maps. It is nil for a value without any.
type schemaType struct {
	logical logicalType
	decimal bool // the only logical type that the format connect-json converts
	isMap   bool

	fields map[string]*schemaType // of a struct
	values *schemaType            // of a map whose keys are strings, which is an object
	items  *schemaType            // of an array, and of another map, which is an array of pairs
	pair   []*schemaType          // key and value
}

// member returns the type of a member of an object, whose name has its quotes.
func (t *schemaType) member(name []byte) *schemaType {
	switch {
	case t == nil:
		return nil
	case t.isMap:
		return t.values
	}
	return t.fields[string(unquote(name))]
}

// item returns the type of an item of an array.
func (t *schemaType) item(i int) *schemaType {
	switch {
	case t == nil:
		return nil
	case i < len(t.pair):
		return t.pair[i]
	}
	return t.items
}

// maxScale bounds the digits that a scale adds. PostgreSQL allows for this many after the point.
const maxScale = 16383

// parseType takes a schema as decoded JSON. What is no schema has no types: other JSON may have a member of that name too.
func parseType(schema any) *schemaType {
	s, _ := schema.(map[string]any)
	name, _ := s["name"].(string)
	if logical := logicalTypeOf(name); logical != nil {
		return &schemaType{logical: logical}
	}
	switch s["type"] {
	case "bytes":
		if name == decimalName {
			return parseDecimal(s)
		}
	case "array":
		if items := parseType(s["items"]); items != nil {
			return &schemaType{items: items}
		}
	case "map":
		keys, values := parseType(s["keys"]), parseType(s["values"])
		return &schemaType{isMap: true, values: values, items: &schemaType{pair: []*schemaType{keys, values}}}
	case "struct":
		return parseStruct(s)
	}
	return nil
}

func parseDecimal(schema map[string]any) *schemaType {
	parameters, _ := schema["parameters"].(map[string]any)
	text, _ := parameters["scale"].(string)
	if number, is := parameters["scale"].(float64); is { // Connect writes a string, other producers may not
		text = strconv.FormatFloat(number, 'f', -1, 64)
	}
	scale, err := strconv.Atoi(text)
	if err != nil {
		scale = maxScale + 1 // Only a record that has such a decimal is refused.
	}
	return &schemaType{decimal: true, logical: decimalOf(scale)}
}

func parseStruct(schema map[string]any) *schemaType {
	fields, _ := schema["fields"].([]any)
	found := map[string]*schemaType{}
	for _, field := range fields {
		if t := parseType(field); t != nil {
			name, _ := field.(map[string]any)["field"].(string)
			found[name] = t
		}
	}
	if len(found) == 0 {
		return nil
	}
	return &schemaType{fields: found}
}

// typeCache keeps parsed schemas by their text. Each record repeats its schema, and parsing it takes longer than all the rest.
var typeCache struct {
	sync.RWMutex
	byText map[string]*schemaType
	bytes  int
}

// maxCachedBytes bounds the texts of those schemas. At the bound, all are forgotten.
const maxCachedBytes = 4 << 20

// typeOf takes a schema that is valid JSON, or none.
func typeOf(schema []byte) *schemaType {
	kept := &typeCache
	kept.RLock()
	t, known := kept.byText[string(schema)]
	kept.RUnlock()
	if known {
		return t
	}
	var tree any
	_ = json.Unmarshal(schema, &tree) // fails only for a default that is too large for a float64, and reads the rest even then
	t = parseType(tree)
	kept.Lock()
	defer kept.Unlock()
	if kept.byText == nil || kept.bytes+len(schema) > maxCachedBytes {
		kept.byText, kept.bytes = map[string]*schemaType{}, 0
	}
	kept.byText[string(schema)] = t
	kept.bytes += len(schema)
	return t
}
