package module

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A RecordPart says where the records of a topic have their id or their type. At most one of its fields is set.
type RecordPart struct {
	// Field is a field of the value, and KeyField a field of the key. A dot leads into an object, as in user.id.
	// A backslash makes the next character a part of the name.
	Field, KeyField string
	// Header is the name of a header.
	Header string
}

// IsZero reports whether no part is named.
func (p RecordPart) IsZero() bool { return p == RecordPart{} }

// Path returns the names that lead to the field. It is nil for a header.
func (p RecordPart) Path() []string {
	names, _ := splitField(cmp.Or(p.Field, p.KeyField)) // a module with a wrong path does not load
	return names
}

// String names the part for a message.
func (p RecordPart) String() string {
	switch {
	case p.Field != "":
		return "field " + p.Field + " of the value"
	case p.KeyField != "":
		return "field " + p.KeyField + " of the key"
	case p.Header != "":
		return "header " + p.Header
	}
	return "the key"
}

// splitField splits the path of a field at its dots. It refuses JSONPath and JSON Pointer, which would match no record.
func splitField(path string) ([]string, error) {
	names, escaped := []string{""}, false
	for i, c := range path {
		switch {
		case escaped:
			names[len(names)-1] += string(c)
			escaped = false
		case c == '\\':
			escaped = true
		case c == '.':
			names = append(names, "")
		case c == '[', c == '*', i == 0 && (c == '/' || strings.HasPrefix(path, "$.")):
			return nil, fmt.Errorf(`%q is not the path of a field: write names with dots between them, such as user.id. `+
				`A path cannot lead into a list. If %c is a part of the name, write \%[2]c`, path, c)
		default:
			names[len(names)-1] += string(c)
		}
	}
	if escaped || slices.ContainsFunc(names, func(name string) bool { return name == "" || name != strings.TrimSpace(name) }) {
		return nil, fmt.Errorf(`%q is not the path of a field: write names with dots between them, such as user.id, and \. for a dot within a name`, path)
	}
	return names, nil
}

// What happens to a record whose type is not among the Types of its topic.
const (
	OtherTypesSkip    = "skip"
	OtherTypesInvalid = "invalid"
)

var otherTypesWords = []string{OtherTypesSkip, OtherTypesInvalid}

// ValueTypes returns the types that the messages of the topic can have, sorted.
func (t *IngressTopic) ValueTypes() []string {
	names := slices.Collect(maps.Values(t.Types))
	if t.ValueType != "" || len(names) == 0 {
		names = append(names, t.ValueType)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// recordParts reads the keys that say where the records of a topic have their id and their type.
func (o *object) recordParts(t *IngressTopic) {
	// StateFun does not have these keys, so no old file needs a mistake below them to be a mere warning.
	defer func(before bool) { o.r.ours = before }(o.r.ours)
	o.r.ours = true
	t.ID = o.recordPart("id", "field", "keyField", "header")
	t.TypeFrom = o.recordPart("typeFrom", "field", "header")
	t.OtherTypes = o.oneOf("otherTypes", "", otherTypesWords)
	types := o.child("types")
	if types == nil {
		return
	}
	t.Types = map[string]string{}
	for _, word := range types.order {
		if f := types.fields[word]; !f.removes {
			t.Types[word] = f.name()
			f.checkValueType(t.Format.Value)
		}
	}
}

// recordPart reads a map that has one of the given keys.
func (o *object) recordPart(key string, places ...string) (p RecordPart) {
	n, ok := o.lookup(key)
	if !ok {
		return p
	}
	hint := fmt.Sprintf("write %s: {field: NAME} or %[1]s: {header: NAME}", key)
	if !isMap(n.yaml) {
		n.report("must be a map, found "+n.kind(), hint)
		return p
	}
	part, names := n.object(), map[string]string{}
	for _, place := range places {
		if name, given := part.lookup(place); given {
			names[place] = name.name()
		}
	}
	part.done()
	if len(names) == 0 {
		n.report("needs one of the keys "+choice(places), hint)
	}
	return RecordPart{Field: names["field"], KeyField: names["keyField"], Header: names["header"]}
}

// name reads a text that is not empty. It refuses a number, because YAML would make 7 of 007.
func (n node) name() string {
	if n.kind() == "a number" || n.kind() == "true or false" {
		n.report("must be text, found "+n.kind(), "put it in quotes")
	}
	text, ok := n.text()
	if ok && text == "" {
		n.report("must not be empty", "")
	}
	return text
}

// checkRecordParts refuses an id or a type that the records of a topic cannot have. The topic is one of a file or of the program.
func (r *reader) checkRecordParts(in *Ingress, t *IngressTopic) {
	topic := "topic " + t.Topic
	if (in.Routed || len(t.Routes) > 0) && (!t.ID.IsZero() || !t.TypeFrom.IsZero()) {
		r.blame(t.Position, topic, errors.New("a route makes the messages of its records, so id and typeFrom would have no effect: remove them"))
	}
	if t.ID.Field != "" && t.Tombstones == TombstonesNull {
		r.report(t.Position, fmt.Sprintf("%s: a tombstone has no field %s, so tombstones: null has no id for it", topic, t.ID.Field),
			"write tombstones: skip, or take the id from the key or a header")
	}
	r.blame(t.Position, topic+": id", t.checkPart(t.ID))
	r.blame(t.Position, topic+": typeFrom", t.checkPart(t.TypeFrom))
	r.blame(t.Position, topic, t.checkTypes())
	if !t.TypeFrom.IsZero() {
		t.OtherTypes = cmp.Or(t.OtherTypes, OtherTypesInvalid)
		r.blame(t.Position, topic+": otherTypes", checkWord(t.OtherTypes, otherTypesWords))
	}
}

// keysWithFields are the formats of keys that are JSON, or become JSON.
var keysWithFields = []string{string(KeyText), string(KeyConnectJSON), string(KeyConnectDecimals), string(KeyDebezium), string(KeyRegistry)}

func (t *IngressTopic) checkPart(p RecordPart) error {
	path := cmp.Or(p.Field, p.KeyField)
	switch {
	case path == "":
		return nil
	case p.Header != "", p.Field != "" && p.KeyField != "":
		return errors.New("names several parts of the record: keep one of field, keyField and header")
	case p.KeyField != "" && !slices.Contains(keysWithFields, string(cmp.Or(t.Format.Key, KeyText))):
		return fmt.Errorf("a key with keyFormat: %s has no fields: use keyFormat %s", t.Format.Key, choice(keysWithFields))
	case p.Field != "" && t.Format.Value == ValueProtobuf:
		return errors.New("the fields of a Protobuf message have names only in its schema: use valueFormat: registry, or a header")
	}
	_, err := splitField(path)
	return err
}

func (t *IngressTopic) checkTypes() error {
	switch {
	case t.TypeFrom.IsZero() && t.Types == nil && t.OtherTypes == "":
		return nil
	case t.TypeFrom.IsZero(), t.TypeFrom.KeyField != "":
		return errors.New("types and otherTypes need to know where a record has its type: write typeFrom: {header: NAME} or typeFrom: {field: NAME}")
	case len(t.Types) == 0:
		return errors.New("typeFrom needs the types that functions get: add a line such as types: {placed: shop/Placed}")
	case strings.HasSuffix(t.ValueType, "*"):
		return fmt.Errorf("both typeFrom and valueType: %s choose the type of a record: remove one of them", t.ValueType)
	case t.TypeFrom.Field != "" && t.Tombstones == TombstonesNull && t.ValueType == "":
		return fmt.Errorf("a tombstone has no field %s that says its type: give that type as valueType, or write tombstones: skip", t.TypeFrom.Field)
	}
	for _, word := range slices.Sorted(maps.Keys(t.Types)) {
		if word == "" || strings.HasSuffix(word, "*") || strings.HasSuffix(t.Types[word], "*") {
			return fmt.Errorf("types: %q: %q does not name one type: list each type, as in types: {placed: shop/Placed}", word, t.Types[word])
		}
	}
	return nil
}

type printedPart struct {
	Field    printed `json:"field,omitempty"`
	KeyField printed `json:"keyField,omitempty"`
	Header   printed `json:"header,omitempty"`
}

func (p RecordPart) print() *printedPart {
	if p.IsZero() {
		return nil
	}
	return &printedPart{printed(p.Field), printed(p.KeyField), printed(p.Header)}
}

func printTypes(types map[string]string) map[string]printed {
	shown := make(map[string]printed, len(types))
	for word, name := range types {
		shown[word] = printed(name)
	}
	return shown
}
