package connectjson

import (
	"bytes"
	"cmp"
	"encoding/json"
	"strings"
)

// An Inspection is what the schema of a key or a value tells about the format that it needs.
// Each string is the name of the first such field, or empty.
type Inspection struct {
	// HasSchema says that the text is a schema of Kafka Connect with a payload.
	HasSchema bool
	// Decimal is a decimal, and Time a time that is written as a number.
	Decimal, Time string
	// JSON is JSON in a string.
	JSON string
	// Default is an optional column with a default, which the JsonConverter may write in the place of null.
	Default string
}

// Inspect looks at the schema of a key or a value. It is too slow for each record.
func Inspect(text []byte) (found Inspection) {
	schema, _ := split(bytes.TrimPrefix(text, []byte("\ufeff")))
	var tree map[string]any
	if json.Unmarshal(schema, &tree) == nil && (tree == nil || tree["type"] != nil) {
		found.HasSchema = true
		found.search(tree, "payload")
	}
	return found
}

func (found *Inspection) search(schema map[string]any, column string) {
	name, _ := schema["name"].(string)
	switch {
	case strings.HasPrefix(name, "io.debezium.connector."): // the source of an event, which has no columns
		return
	case name == decimalName || name == variableDecimalName:
		found.Decimal = cmp.Or(found.Decimal, column)
	case name == jsonName:
		found.JSON = cmp.Or(found.JSON, column)
	case numericTimes[name] != nil:
		found.Time = cmp.Or(found.Time, column)
	}
	if schema["optional"] == true && schema["default"] != nil {
		found.Default = cmp.Or(found.Default, column)
	}
	fields, _ := schema["fields"].([]any)
	for _, inner := range append(fields, schema["items"], schema["values"]) {
		if inner, is := inner.(map[string]any); is {
			field, _ := inner["field"].(string)
			found.search(inner, cmp.Or(field, column))
		}
	}
}
