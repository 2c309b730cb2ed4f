package lenient

import (
	"encoding/json"
	"errors"
)

// unavailableColumns is the member in which the format debezium lists the columns that a row lacks.
const unavailableColumns = "__unavailable_columns"

var (
	errUnavailable = errors.New("this long column is unchanged, so Debezium has not sent it: " +
		"set REPLICA IDENTITY FULL for the table, or add the field UnavailableColumns []string")
	errEnvelope = errors.New("it is a schema of Kafka Connect with a payload: set valueFormat of the topic to debezium or connect-json")
)

// refuseUnavailable marks the fields for the listed columns. Their zero values would look like NULL,
// and a placeholder like the value.
func (p *plan) refuseUnavailable(list []byte, choices []choice) {
	var columns []string
	_ = json.Unmarshal(list, &columns) // Other JSON lists no columns.
	for _, column := range columns {
		found, _ := p.find([]byte(column))
		for _, i := range found {
			if choices[i].match == noMatch || string(choices[i].name) == column {
				choices[i] = choice{name: []byte(column), fault: faultOf(errUnavailable)}
			}
		}
	}
}

// isUnreadEnvelope reports whether an object is Kafka Connect's schema with a payload, and has left
// all fields empty. An insert would then look like a deletion.
func isUnreadEnvelope(object []byte, choices []choice) bool {
	if !fillsNoField(choices) {
		return false
	}
	var members, schema map[string]json.RawMessage
	return json.Unmarshal(object, &members) == nil && len(members) == 2 &&
		json.Unmarshal(members["schema"], &schema) == nil && (schema == nil || schema["type"] != nil)
}
