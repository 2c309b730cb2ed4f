package sf

import (
	"reflect"

	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/jsontype"
	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/unread"
	"github.com/statefun-kafka/statefun-kafka/statefun"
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

// admitOwn fails the call at such a value in a start or a signal of the application, which may have
// waited in a timer through many deployments.
func admitOwn(ctx *statefun.Context, m statefun.Message, t reflect.Type) error {
	if caller, _ := ctx.Caller(); caller == ctx.Self() || m.Origin().Topic != "" { // What was passed on has the keys of its producer.
		return nil
	}
	err := unread.UnmarshalWith(readJSON, m.Bytes(), reflect.New(t).Interface())
	if err != nil {
		statefun.FailCall(ctx, err)
	}
	return err
}
