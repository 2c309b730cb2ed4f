package sf

import (
	"reflect"

	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/jsontype"
)

var holds = jsontype.Holds

// eachStruct visits the structs that JSON writes of a value. The value must have been decoded or
// encoded, which shows that it has no cycle.
func eachStruct(v reflect.Value, visit func(reflect.Value)) {
	switch v.Kind() {
	case reflect.Pointer:
		eachStruct(v.Elem(), visit)
	case reflect.Slice, reflect.Array, reflect.Map:
		if kind := v.Type().Elem().Kind(); kind < reflect.Array || kind == reflect.String { // Numbers and texts have no parts.
			return
		}
		for _, element := range v.Seq2() {
			eachStruct(element, visit)
		}
	case reflect.Struct:
		if v.CanInterface() {
			visit(v)
		}
		if v.Type() == timeType {
			return
		}
		for field, value := range v.Fields() {
			if jsontype.IsWritten(field) {
				eachStruct(value, visit)
			}
		}
	}
}
