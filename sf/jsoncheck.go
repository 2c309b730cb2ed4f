package sf

import (
	"cmp"
	"encoding"
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/jsontype"
	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/lenient"
)

// A jsonUse says how much a value must keep on its way through JSON.
type jsonUse int

const (
	ofOutside jsonUse = iota // Another program reads or writes the value.
	ofOutput                 // The application writes it for another program.
	ofMessage                // The application reads what it has written.
	ofState                  // It does so for a long time, and from its own state.
)

// checkJSON refuses what JSON would lose of a type: now, or after a field is renamed.
func (f *function) checkJSON(t reflect.Type, use jsonUse) {
	if use == ofState && holds(t, isProto) && (len(jsontype.OfState(reflect.PointerTo(t))) > 0 || holds(t, isProtoWithList)) {
		f.refuse("%s has a Protobuf message, which encoding/json cannot store: wrap the parts in your own message, with a repeated field for a list", t)
		return
	}
	problemsOf := jsontype.OfState // The application reads its messages back too.
	switch use {
	case ofOutside:
		problemsOf = jsontype.OfMessage
	case ofOutput:
		problemsOf = jsontype.OfOutput
	}
	for _, problem := range problemsOf(reflect.PointerTo(t)) {
		f.refuse("%s", problem)
	}
	own := withoutPointer(cmp.Or(f.Type, t)).PkgPath() // A client has no function.
	jsontype.EachPart(t, func(part reflect.Type) {
		_, isReply := reflect.New(part).Interface().(anyReply)
		switch {
		case isReply && use != ofState:
			f.refuse("%s cannot be sent in a %s, because the module would lack the way back: keep it in a state", part, t)
		case part.Kind() == reflect.Interface && part.NumMethod() == 0 && use >= ofMessage:
			f.refuse("%s has a value of the type any, which does not come back from JSON as it was: use a concrete type or json.RawMessage", t)
		case readsIntoCopy(part):
			f.refuse("UnmarshalJSON or UnmarshalText of %s would fill only a copy: give it the receiver *%s", part, part.Name())
		case part.Kind() == reflect.Struct && !jsontype.HasOwnEncoding(part):
			f.checkKeys(part, use, part.PkgPath() == "" || part.PkgPath() == own)
		}
	})
}

// isProtoWithList reports whether a type is a Protobuf message with a field that checkKeys would refuse.
func isProtoWithList(t reflect.Type) bool {
	return isProto(t) && slices.ContainsFunc(slices.Collect(withoutPointer(t).Fields()), func(f reflect.StructField) bool {
		return f.IsExported() && (f.Type.Kind() == reflect.Slice || f.Type.Kind() == reflect.Map)
	})
}

// readsIntoCopy reports whether the method that reads a type has a value receiver. A struct without
// memory has nothing to fill, and an inherited method is a mistake of its own.
func readsIntoCopy(t reflect.Type) bool {
	kind := t.Kind()
	if kind == reflect.Pointer || kind == reflect.Interface || t.Size() == 0 ||
		kind == reflect.Struct && slices.ContainsFunc(slices.Collect(t.Fields()), func(f reflect.StructField) bool { return f.Anonymous }) {
		return false
	}
	return t.Implements(reflect.TypeFor[json.Unmarshaler]()) || t.Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

// checkKeys demands tags only in the program's own package, because it may be unable to change another.
func (f *function) checkKeys(t reflect.Type, use jsonUse, isOwn bool) {
	for field := range t.Fields() {
		options := strings.Split(field.Tag.Get("json"), ",")
		if _, err := lenient.ZoneOf(field); err != nil {
			f.refuse("%s.%s has no valid zone in its tag (%v): write a name such as Europe/Berlin, and import time/tzdata", t, field.Name, err)
		}
		switch kind := field.Type.Kind(); {
		case !field.IsExported() || field.Anonymous && withoutPointer(field.Type).Kind() == reflect.Struct:
		case options[0] == "" && isOwn:
			f.refuse("%s.%s would lose its stored values if it were renamed: tag it `json:%q`", t, field.Name, strings.ToLower(field.Name))
		case use == ofState && (kind == reflect.Slice || kind == reflect.Map) && slices.Contains(options[1:], "omitempty"):
			f.refuse("with omitempty, an empty %s.%s would come back as nil: write omitzero. If the struct is of a library, declare your own", t, field.Name)
		}
	}
}
