package schemas

import (
	"encoding/binary"
	"encoding/json"
	"errors"
)

// maxKey bounds the JSON that a key becomes.
const maxKey = 1 << 20

var errNullKey = errors.New("it is null, and the key is the id of the target")

// decodeKey skips a record with one field: nothing stands before that field.
func (s *avroSchema) decodeKey(value []byte) (string, error) {
	t, field := s.root, ""
	if t.kind == avroUnion {
		r := avroReader{in: value}
		i, err := r.index(len(t.types), "branch")
		if err != nil {
			return "", err
		}
		t, value = t.types[i], r.in
	}
	if t.kind == avroRecord && len(t.fields) == 1 {
		t, field = t.fields[0].kind, t.fields[0].name
	}
	text, err := readAvro(nil, value, maxKey, t)
	if err != nil {
		return "", inKey(field, err)
	}
	id, err := simpleText(text)
	return id, inKey(field, err)
}

// inKey names the field that is the key, if it stands in a record.
func inKey(field string, err error) error {
	if err == nil || field == "" {
		return err
	}
	return inField(field, err)
}

// simpleText is the id for a key as compact JSON: a string without its quotes, everything else as it is.
func simpleText(text []byte) (string, error) {
	switch text[0] {
	case 'n':
		return "", errNullKey
	case '"':
		var id string
		err := json.Unmarshal(text, &id)
		return id, err
	}
	return string(text), nil
}

// encodeKey writes what decodeKey reads as that id. A key with several fields is JSON.
func (s *avroSchema) encodeKey(dst []byte, key string) ([]byte, error) {
	t := s.root
	out, err := writeAvroKey(dst, key, t)
	for i := 0; err != nil && t.kind == avroUnion && i < len(t.types); i++ { // the id may be the only field of a branch
		if found, other := writeAvroKey(binary.AppendVarint(dst, int64(i)), key, t.types[i]); other == nil {
			return found, nil
		}
	}
	return out, err
}

func writeAvroKey(dst []byte, key string, t *avroType) ([]byte, error) {
	if t.kind == avroRecord && len(t.fields) == 1 {
		t = t.fields[0].kind
	}
	out, err := writeAvro(dst, key, len(key), t)
	if err == nil {
		return out, nil
	}
	if v, jsonErr := parseJSON([]byte(key)); jsonErr == nil && v != nil {
		if out, jsonErr := writeAvro(dst, v, len(key), t); jsonErr == nil {
			return out, nil
		}
	}
	return dst, err
}
