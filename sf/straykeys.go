package sf

import (
	"reflect"

	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/jsontype"
	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/unread"
)

// withoutStrayKeys returns a codec that refuses stored JSON with a value that no field takes, as after a
// json tag was renamed. The field would read as zero, and the next write would erase the value.
func withoutStrayKeys(c codec, t reflect.Type) codec {
	if !holds(t, func(part reflect.Type) bool {
		return part.Kind() == reflect.Struct && !jsontype.HasOwnEncoding(part) || unread.HidesKeys(part)
	}) {
		return c
	}
	plain := c.plain
	c.decode = func(src []byte, into reflect.Value) error {
		if plain != nil && into.Type() == t && into.IsZero() && plain.Read(src, into.Addr().UnsafePointer()) {
			return nil
		}
		into.SetZero()
		return unread.Unmarshal(src, into.Addr().Interface())
	}
	return c
}
