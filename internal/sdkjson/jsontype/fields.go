package jsontype

import (
	"reflect"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/lenient"
)

func (c *checker) checkStruct(t reflect.Type, at place) {
	fields := lenient.Fields(t)
	data := slices.DeleteFunc(slices.Collect(t.Fields()), func(f reflect.StructField) bool { return !isData(f, t) })
	if holdsNoData(t) || len(data) == 0 {
		return
	}
	// The program may be unable to change a type of another package.
	if len(fields) == 0 && isOfAnotherPackage(t, at.owner) {
		c.add("JSON loses %s, because %s has only unexported fields, such as %s: use a type with exported fields, %s", at.name, t, data[0].Name, leaveOut)
		return
	}
	c.checkUnexported(t, nil)
	for _, f := range fields {
		owner, addressable := t, at.addressable
		for _, i := range f.Index[:len(f.Index)-1] {
			addressable = addressable || owner.Field(i).Type.Kind() == reflect.Pointer
			owner = withoutPointer(owner.Field(i).Type)
		}
		field := t.FieldByIndex(f.Index)
		name := nameOf(field, owner)
		c.checkTag(field, name, f.Key)
		// An embedded field is hidden on purpose if Go hides it too.
		outer, _ := t.FieldByName(field.Name)
		switch {
		case !f.Hidden:
			c.check(field.Type, place{name: name, owner: owner, addressable: addressable})
		case outer.Index == nil || len(outer.Index) >= len(f.Index):
			c.add("JSON loses %s, because another field of %s has the key %q too: give each field its own key", name, t, f.Key)
		}
	}
}

func isOfAnotherPackage(t, owner reflect.Type) bool {
	return owner != nil && owner.Name() != "" && t.Name() != "" && owner.PkgPath() != t.PkgPath()
}

func nameOf(f reflect.StructField, owner reflect.Type) string {
	return "the field " + f.Name + " of " + owner.String()
}

// checkUnexported looks at a struct that is embedded in the outer ones.
func (c *checker) checkUnexported(t reflect.Type, outer []reflect.Type) {
	if slices.Contains(outer, t) {
		return
	}
	for f := range t.Fields() {
		switch base := withoutPointer(f.Type); {
		case !isData(f, t):
		case f.Anonymous && base.Kind() == reflect.Struct:
			if !f.IsExported() && base != f.Type {
				c.add("JSON cannot read %s, which is an embedded pointer to an unexported struct: embed the struct itself", nameOf(f, t))
			}
			if key, _, _ := strings.Cut(f.Tag.Get("json"), ","); key == "" {
				c.checkUnexported(base, append(outer, t))
			}
		case !f.IsExported():
			c.add("JSON loses %s, which is not exported: begin its name with a capital letter, %s. If the struct is of a library, declare your own",
				nameOf(f, t), leaveOut)
		}
	}
}

var (
	jsonInTag     = regexp.MustCompile(`(?i)(^|[\s",;])json\s*[:="]`)
	wellFormedTag = regexp.MustCompile(`^( *[\w.-]+:"([^"\\]|\\.)*")* *$`)
)

// isMeantForJSON is false for the word in the value of another library, as in validate:"required,json".
func isMeantForJSON(tag string) bool {
	return jsonInTag.MatchString(tag) && (!wellFormedTag.MatchString(tag) || strings.Contains(strings.ToLower(tag), `json:"`))
}

func (c *checker) checkTag(f reflect.StructField, name, key string) {
	tag, found := f.Tag.Lookup("json")
	parts := strings.Split(tag, ",")
	switch {
	case !found && isMeantForJSON(string(f.Tag)),
		parts[0] != "" && parts[0] != key,
		key != strings.TrimSpace(key),
		key == "omitempty" || key == "omitzero",
		key == "-" && tag != "-,",
		slices.ContainsFunc(parts[1:], isMisspeltOption):
		c.add("the tag `%s` of %s is malformed, and its key in JSON is %q: write the tag like `json:\"key,omitempty\"`. "+
			"A stored state must keep its keys", f.Tag, name, key)
	}
}

// isMisspeltOption lets other unknown options pass, because they may be for another library.
func isMisspeltOption(option string) bool {
	return option != strings.TrimSpace(option) || strings.HasPrefix(strings.ToLower(option), "omit") && option != "omitempty" && option != "omitzero"
}

func withoutPointer(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}

// isData reports whether the program would miss a field that JSON leaves out.
func isData(f reflect.StructField, owner reflect.Type) bool {
	if f.Tag.Get("json") == "-" || f.Name == "_" || holdsNoData(withoutPointer(f.Type)) {
		return false
	}
	_, isProtobuf := reflect.PointerTo(owner).MethodByName("ProtoReflect")
	return !isProtobuf || !slices.Contains([]string{"state", "sizeCache", "unknownFields"}, f.Name)
}

func holdsNoData(t reflect.Type) bool {
	return t.Size() == 0 || t.PkgPath() == "sync" && t != reflect.TypeFor[sync.Map]()
}

// inheritedFrom returns the embedded type whose methods encode a struct, if the struct has other data.
func inheritedFrom(t reflect.Type) (embedded reflect.Type) {
	if t.Kind() != reflect.Struct || declaresEncoding(t) || declaresEncoding(reflect.PointerTo(t)) {
		return nil
	}
	others := false
	for f := range t.Fields() {
		if embedded == nil && f.Anonymous && HasOwnEncoding(withoutPointer(f.Type)) {
			embedded = f.Type
		} else if isData(f, t) {
			others = true
		}
	}
	if !others {
		return nil
	}
	return embedded
}

// declaresEncoding reports whether a method of JSON is written in the program. Reflection shows an
// inherited method like any other, but its code is a wrapper that the compiler has made. The names
// are constants, because the linker would otherwise keep all methods of the program.
func declaresEncoding(t reflect.Type) bool {
	isDeclared := func(m reflect.Method, found bool) bool {
		if !found {
			return false
		}
		code := runtime.FuncForPC(m.Func.Pointer())
		file, _ := code.FileLine(code.Entry())
		return file != "<autogenerated>"
	}
	return isDeclared(t.MethodByName("MarshalJSON")) || isDeclared(t.MethodByName("UnmarshalJSON"))
}
