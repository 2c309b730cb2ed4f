package jsontype

import "reflect"

// Holds reports whether JSON writes a part of the type that isWanted.
func Holds(t reflect.Type, isWanted func(reflect.Type) bool) (found bool) {
	EachPart(t, func(part reflect.Type) { found = found || isWanted(part) })
	return found
}

// EachPart visits a type, and the types within it that JSON writes.
func EachPart(t reflect.Type, visit func(reflect.Type)) { eachPart(t, map[reflect.Type]bool{}, visit) }

func eachPart(t reflect.Type, seen map[reflect.Type]bool, visit func(reflect.Type)) {
	if seen[t] {
		return
	}
	seen[t] = true
	visit(t)
	if HasOwnEncoding(t) {
		return
	}
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		eachPart(t.Elem(), seen, visit)
	case reflect.Struct:
		for field := range t.Fields() {
			if IsWritten(field) {
				eachPart(field.Type, seen, visit)
			}
		}
	}
}

// IsWritten reports whether JSON writes a field, or the fields in it.
func IsWritten(field reflect.StructField) bool {
	return field.Tag.Get("json") != "-" && (field.IsExported() || field.Anonymous)
}
