package connectjson

import (
	"encoding/json"
	"strconv"
	"sync"
)

// decimalName names the only type of Kafka Connect whose value cannot be read without its schema: the scale is there.
const decimalName = "org.apache.kafka.connect.data.Decimal"

// A schemaType says where a value has decimals. It is nil for a value without any.
type schemaType struct {
	decimal bool
	scale   int
	noScale bool // the schema has no valid one

	fields map[string]*schemaType // of a struct
	values *schemaType            // of a map whose keys are strings, which is an object
	items  *schemaType            // of an array, and of another map, which is an array of pairs
	pair   []*schemaType          // key and value
}

// maxScale bounds the digits that a scale adds. PostgreSQL allows for this many after the point.
const maxScale = 16383

// parseType takes a schema as decoded JSON. What is no schema has no decimals: other JSON may have a member of that name too.
func parseType(schema any) *schemaType {
	s, _ := schema.(map[string]any)
	switch s["type"] {
	case "bytes":
		if s["name"] == decimalName {
			return parseDecimal(s)
		}
	case "array":
		if items := parseType(s["items"]); items != nil {
			return &schemaType{items: items}
		}
	case "map":
		if keys, values := parseType(s["keys"]), parseType(s["values"]); keys != nil || values != nil {
			return &schemaType{values: values, items: &schemaType{pair: []*schemaType{keys, values}}}
		}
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
	return &schemaType{decimal: true, scale: scale, noScale: err != nil || scale > maxScale || scale < -maxScale}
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

// typeOf takes a schema that is valid JSON.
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
