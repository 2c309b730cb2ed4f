package sf

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/sf/internal/plan"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// In gives a function the records of a topic as messages M. A struct is read from JSON, a Protobuf
// message from its binary form, and a string, a number or a bool from plain text. If M is a pointer
// to a struct, a tombstone is nil. A record that cannot be read becomes a dead letter. So does
// one that lacks a field, unless that is a pointer, or has omitempty or omitzero in its tag.
//
// For a topic with several types, give the function an In with TypeValues for each type. Only one of
// them needs the other settings. An In without TypeValues takes the records that name no type, or
// the tombstones if its M is [Tombstone].
//
// Several functions can read one topic if their settings are equal.
type In[M any] struct {
	// Topic may have placeholders, such as ${STAGE} or ${STAGE:-dev}.
	Topic string
	// The id of the address is the key of the record. One of these takes it from a field of the value,
	// from a field of the key, or from a header. Fields are spelled as in the records, such as user.id.
	IDField, IDKeyField, IDHeader string
	// TypeField or TypeHeader says where each record names its type.
	TypeField, TypeHeader string
	// TypeValues are the names that stand for M there.
	TypeValues []string
	// SkipOtherTypes skips the records with another name for good. By default they are dead letters.
	SkipOtherTypes bool
	// RefuseOtherTypes states that default, so that no other In of the topic can skip them.
	RefuseOtherTypes bool
	// SkipTombstones skips the records without a value. By default they are dead letters, unless M takes them.
	SkipTombstones bool
	// Table lets a record of another topic wait for the rows that were written before it. It is the key
	// first of the module. The handler still has to store each row.
	Table bool
	// KeyFormat is by default FormatText, or follows from the ValueFormat FormatDebezium or the [Options].
	KeyFormat Format
	// ValueFormat follows by default from M, or from the [Options].
	ValueFormat Format
}

func (In[M]) readsTopic() {}

func (in In[M]) bindInput(f *function) {
	accept[M](f, "the topic "+in.Topic)
	in.addTopic(f)
}

// addTopic merges the In into what the function's other inputs say of the topic.
func (in In[M]) addTopic(f *function) *plan.Topic {
	i := slices.IndexFunc(f.Topics, func(t *plan.Topic) bool { return t.Name == in.Topic })
	if i < 0 {
		i, f.Topics = len(f.Topics), append(f.Topics, &plan.Topic{Name: in.Topic, Types: map[string]statefun.TypeName{}})
	}
	t, name := f.Topics[i], typeName(f.builder.Name, reflect.TypeFor[M]())
	t.GoTypes = append(t.GoTypes, reflect.TypeFor[M]())
	if len(in.TypeValues) == 0 && t.Type != "" {
		f.refuse("it reads the topic %s as %s and as %s: tell the types apart with TypeField or TypeHeader, and TypeValues", t.Name, t.Type, name)
	}
	if len(in.TypeValues) == 0 {
		t.Type = name
	}
	for _, value := range in.TypeValues {
		if value == "" || t.Types[value] != "" {
			f.refuse("the topic %s has the type value %q, which is empty or there twice", t.Name, value)
		}
		t.Types[value] = name
	}
	stated := plan.Reading{
		IDField: in.IDField, IDKeyField: in.IDKeyField, IDHeader: in.IDHeader, TypeField: in.TypeField, TypeHeader: in.TypeHeader,
		KeyFormat: string(in.KeyFormat), ValueFormat: string(in.ValueFormat), First: in.Table,
	}
	switch {
	case in.RefuseOtherTypes:
		stated.OtherTypes = "invalid"
	case in.SkipOtherTypes:
		stated.OtherTypes = "skip"
	}
	if in.SkipTombstones {
		stated.Tombstones = "skip"
	}
	for setting, value := range reflect.ValueOf(stated).Fields() {
		switch known := reflect.ValueOf(&t.Reading).Elem().Field(setting.Index[0]); {
		case known.IsZero():
			known.Set(value)
		case !value.IsZero() && !value.Equal(known):
			f.refuse("the topic %s has the %s %q and %q: keep one", t.Name, setting.Name, known, value)
		}
	}
	return t
}

// finishTopic fills in the defaults, and checks the settings together.
func (f *function) finishTopic(t *plan.Topic) {
	b, first := f.builder, t.GoTypes[0]
	switch {
	case t.ValueFormat != "":
	case b.Registry != "":
		t.ValueFormat = "registry"
	case isJSON(first), first == bytesType && t.IDField+t.TypeField != "":
		t.ValueFormat = "json"
	case isProto(first) || first == bytesType:
		t.ValueFormat = "bytes"
	default:
		t.ValueFormat = "text"
	}
	switch {
	case t.ValueFormat == "debezium":
		t.KeyFormat = cmp.Or(t.KeyFormat, "debezium")
	case b.RegistryKeys:
		t.KeyFormat = cmp.Or(t.KeyFormat, "registry")
	}
	if err := plan.CheckTopic(t.Name); err != nil {
		f.refuse("the Topic %q of an input: %v", t.Name, err)
	}
	for _, problem := range []string{problemOfFormats(t, b.Registry != ""), problemOfTypes(t), chooseTombstones(t)} {
		if problem != "" {
			f.refuse("the topic %s %s", t.Name, problem)
		}
	}
}

func problemOfFormats(t *plan.Topic, hasRegistry bool) string {
	hasFields, hasProto := slices.Contains(jsonFormats, t.ValueFormat), slices.ContainsFunc(t.GoTypes, isProto)
	switch {
	case t.KeyFormat != "" && !slices.Contains(keyFormats, t.KeyFormat):
		return "has an unknown KeyFormat: write one of " + strings.Join(keyFormats, ", ")
	case !slices.Contains(valueFormats, t.ValueFormat):
		return "has an unknown ValueFormat: write one of " + strings.Join(valueFormats, ", ")
	case !hasRegistry && (t.KeyFormat == "registry" || t.ValueFormat == "registry"):
		return "has the format registry, which needs a schema registry: give its URL as Registry of sf.Options"
	case hasProto && !slices.Contains([]string{"bytes", "protobuf", "registry"}, t.ValueFormat):
		return "has the ValueFormat " + t.ValueFormat + ", which gives no Protobuf message: read it into a struct"
	case !hasFields && t.IDField+t.TypeField != "":
		return "has the ValueFormat " + t.ValueFormat + ", in which the worker finds no fields: use the key or a header, or read JSON into a struct"
	case len(slices.DeleteFunc([]string{t.IDField, t.IDKeyField, t.IDHeader}, func(s string) bool { return s == "" })) > 1:
		return "has more than one of IDField, IDKeyField and IDHeader: keep one"
	}
	return ""
}

func problemOfTypes(t *plan.Topic) string {
	switch namesTypes := t.TypeField+t.TypeHeader != ""; {
	case t.TypeField != "" && t.TypeHeader != "":
		return "has both TypeField and TypeHeader: keep one"
	case namesTypes && len(t.Types) == 0:
		return "needs TypeValues, which say what names a record of each type"
	case !namesTypes && (len(t.Types) > 0 || t.OtherTypes != ""):
		return "needs TypeField or TypeHeader, which says where a record names its type"
	}
	return ""
}

// chooseTombstones gives them to the function if its message can stand for one. It returns a problem, or "".
func chooseTombstones(t *plan.Topic) string {
	isNullable := len(t.Types) == 0 && t.GoTypes[0].Kind() == reflect.Pointer && isJSON(t.GoTypes[0])
	hasOwnType := slices.Contains(t.GoTypes, reflect.TypeFor[Tombstone]())
	switch {
	case hasOwnType && (len(t.Types) == 0 || t.Type != tombstoneType.Name() || t.Tombstones != ""):
		return "can have sf.Tombstone only beside other types, and without TypeValues and SkipTombstones: with one type, read a pointer"
	case t.Tombstones != "" || !isNullable && !hasOwnType:
		return ""
	case t.IDField != "":
		return "takes its ids from a field, which a tombstone lacks: set SkipTombstones, or take the id from the key or a header"
	case !slices.Contains(jsonFormats, t.ValueFormat):
		return "is no JSON, so its tombstones cannot become messages: set SkipTombstones"
	}
	t.Tombstones = "null"
	return ""
}

// checkSharedTopics refuses a topic that is read in two ways, because the module has one entry for it.
func (b *builder) checkSharedTopics() {
	first, reader := map[string]*plan.Topic{}, map[string]statefun.TypeName{}
	for _, f := range b.functions {
		for _, t := range f.Topics {
			switch other := first[t.Name]; {
			case other == nil:
				first[t.Name], reader[t.Name] = t, f.Name
			case other.Type != t.Type || other.Reading != t.Reading || !maps.Equal(other.Types, t.Types):
				f.refuse("%s reads the topic %s with another type or other settings: make them equal, or let one function read it and send on",
					reader[t.Name], t.Name)
			}
		}
	}
}
