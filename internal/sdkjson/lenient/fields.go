package lenient

import (
	"reflect"
	"slices"
)

// A Field is a field of a struct, or of a struct that is embedded in it, that can have a key in JSON.
type Field struct {
	Key    string
	Index  []int
	Hidden bool // Other fields have the same key, and encoding/json leaves this one out.
}

// Fields returns the fields of a struct as encoding/json finds them.
func Fields(t reflect.Type) (fields []Field) {
	all, visible := planner{}, &plan{}
	all.planStruct(visible, t)
	for _, f := range all.fieldsOf(t, nil, []reflect.Type{t}) {
		isVisible := slices.ContainsFunc(visible.fields, func(other field) bool { return slices.Equal(other.index, f.index) })
		fields = append(fields, Field{Key: f.name, Index: f.index, Hidden: !isVisible})
	}
	return fields
}
