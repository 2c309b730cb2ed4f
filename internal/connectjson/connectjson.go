// Package connectjson decodes the keys and values that Kafka Connect's JsonConverter writes, with or without their schemas.
package connectjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
)

// Payload returns the member payload of an object that has a schema and a payload. Any other text is returned as it is.
// The decimals of a payload cannot be read without the schema: Data has their digits.
func Payload(text []byte) []byte {
	_, payload := split(text)
	return payload
}

// Data is Payload with each decimal as a string of its digits, such as "19.90", instead of base64. The error names the field.
// It wraps ErrTooLarge if the digits take the data past limit bytes.
func Data(text []byte, limit int) ([]byte, error) {
	schema, payload := split(text)
	if !bytes.Contains(schema, []byte(decimalName)) {
		return payload, nil
	}
	return withDecimals(payload, typeOf(schema), limit)
}

// split gives no schema, and the whole text, for what is not a schema with a payload.
func split(text []byte) (schema, payload []byte) {
	if !bytes.Contains(text, []byte(`"payload"`)) {
		return nil, text
	}
	var envelope map[string]json.RawMessage
	if json.Unmarshal(text, &envelope) != nil || len(envelope) != 2 || envelope["schema"] == nil || envelope["payload"] == nil {
		return nil, text
	}
	return envelope["schema"], envelope["payload"]
}

// ID is the id for a key that is JSON: the text of a string, the digits of a number. Of an object with one field, that field
// counts, so {"id": 7} is 7. Other objects and arrays are their JSON without white space, with the fields in their order.
func ID(text []byte) (string, error) {
	text = bytes.TrimSpace(text)
	if !json.Valid(text) {
		return "", errors.New("its key is not JSON")
	}
	if field, value := onlyField(text); value != nil {
		if bytes.Equal(value, []byte("null")) {
			return "", fmt.Errorf("the field %s of its key is null, and the key is the id of the target", field)
		}
		text = value
	}
	switch text[0] {
	case 'n':
		return "", errors.New("its key is null, and the key is the id of the target")
	case '"':
		var id string
		err := json.Unmarshal(text, &id)
		return id, err
	case '{', '[':
		var compact bytes.Buffer
		err := json.Compact(&compact, text)
		return compact.String(), err
	}
	return string(text), nil
}

// onlyField gives the name and the value of the only field of an object; nil if it has none or several, or is no object.
func onlyField(text []byte) (name string, value []byte) {
	if text[0] != '{' {
		return "", nil
	}
	d := json.NewDecoder(bytes.NewReader(text))
	read := func() (t json.Token) { t, _ = d.Token(); return t } // it is valid JSON
	read()
	if !d.More() {
		return "", nil
	}
	name, _ = read().(string)
	var only json.RawMessage
	if d.Decode(&only) != nil || d.More() {
		return "", nil
	}
	return name, only
}
