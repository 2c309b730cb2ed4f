package workflow

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
)

// deepestPlain bounds the work of plainText, which reads a value once for each level.
const deepestPlain = 32

// plainText returns a stored value without the keys that the SDKs add for replays. It keeps the order of the fields, and the @type that names a class.
func plainText(value json.RawMessage, depth int) string {
	if depth > deepestPlain || !bytes.Contains(value, []byte(`"@`)) {
		return string(value)
	}
	var items []json.RawMessage
	var texts []string
	if json.Unmarshal(value, &items) == nil {
		for _, item := range items {
			texts = append(texts, plainText(item, depth+1))
		}
		return "[" + strings.Join(texts, ",") + "]"
	}
	members, isObject := membersOf(value)
	if !isObject {
		return string(value)
	}
	if isNamedValue(members) {
		return plainText(members[1].value, depth+1)
	}
	for _, m := range members {
		for _, field := range m.shown() {
			texts = append(texts, field.key+":"+plainText(field.value, depth+1))
		}
	}
	return "{" + strings.Join(texts, ",") + "}"
}

// A member is a key of an object, with its quotation marks, and its value.
type member struct {
	key   string
	value json.RawMessage
}

func membersOf(value json.RawMessage) (members []member, isObject bool) {
	d := json.NewDecoder(bytes.NewReader(value))
	if first, err := d.Token(); err != nil || first != json.Delim('{') {
		return nil, false
	}
	for d.More() {
		from := d.InputOffset()
		_, err := d.Token()
		m := member{key: strings.TrimLeft(string(value[from:d.InputOffset()]), ", \t\r\n")}
		if err != nil || d.Decode(&m.value) != nil {
			return nil, false
		}
		members = append(members, m)
	}
	return members, true
}

// isNamedValue reports whether an object only adds the class to a value, such as a set or a time.
func isNamedValue(m []member) bool {
	return (len(m) == 2 || len(m) == 3 && m[2].key == `"@with"`) && m[0].key == `"@type"` && m[1].key == `"@value"`
}

// shown returns the fields that people see in place of a member. Private attributes, and fields that were not given, would crowd out the others.
func (m member) shown() []member {
	if !strings.HasPrefix(m.key, `"@`) {
		return []member{m}
	}
	switch inner, isObject := membersOf(m.value); {
	case !isObject:
	case m.key == `"@unset"`, m.key == `"@private"`:
		return nil
	case m.key == `"@extra"`:
		return inner
	case m.key == `"@more"`:
		return slices.DeleteFunc(inner, func(attribute member) bool { return strings.HasPrefix(attribute.key, `"_`) })
	}
	return []member{m}
}
