package sf

import (
	"errors"
	"fmt"
	"reflect"
	"unsafe"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/plainjson"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/plan"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// Out is a field that writes to the topic in its tag `topic:"NAME"`. The name may have placeholders,
// such as ${STAGE} or ${STAGE:-dev}, which the process of the functions fills in.
//
// A string and bytes are written unchanged, a Protobuf message in binary, and all else as JSON. With
// a schema registry, the worker writes each value by the schema of the topic.
type Out[T any] struct{ output *bound[output[T]] }

type output[T any] struct {
	*plan.Output
	egress statefun.TypeName
	encode func(T) ([]byte, error)
	plain  *plainjson.Type // nil unless it gives the result of encode
}

var errNilRecord = errors.New("the value is nil: to write a tombstone, call Delete")

func (out *Out[T]) bind(f *function, declared reflect.StructField) {
	f.checkTags(declared, "topic")
	t, name, topic := reflect.TypeFor[T](), f.nameOf(declared.Name), f.tag(declared, "topic")
	if err := plan.CheckTopic(topic); err != nil && topic != "" {
		f.refuse("the topic of %s: %v", name, err)
	}
	o := output[T]{Output: &plan.Output{Place: f.Place + ": " + name, Declared: topic, Type: t}, egress: f.builder.Egress()}
	c, hasSchema := jsonCodec(t), f.builder.Registry != ""
	switch {
	case t == bytesType: // They need no codec.
	case t.Kind() == reflect.String && !hasSchema:
		c.encode = func(v reflect.Value) ([]byte, error) { return []byte(v.String()), nil }
	case isProto(t) && hasSchema:
		c.encode = protoAsJSON
	case isProto(t):
		c = protoCodec
	case isProto(reflect.PointerTo(t)):
		f.refuse("%s writes a Protobuf message: write *%s", name, t)
	case t.Kind() == reflect.Interface:
		f.checkJSON(t, ofOutput)
		c.encode = byTypeOfValue(c, hasSchema)
	case t.Kind() == reflect.Pointer: // A nil one must be refused.
		f.checkJSON(t, ofOutput)
	default:
		f.checkJSON(t, ofOutput)
		o.plain = c.plain
	}
	o.encode = func(value T) ([]byte, error) {
		v := reflect.ValueOf(&value).Elem()
		if v.Kind() == reflect.Pointer && v.IsNil() { // An In gives nil for a tombstone, and the text null would delete nothing.
			return nil, errNilRecord
		}
		return c.encode(v)
	}
	if text, is := any(func(value string) ([]byte, error) { return []byte(value), nil }).(func(T) ([]byte, error)); is && !hasSchema {
		o.encode = text // The most common output needs no reflection.
	}
	if raw, is := any(func(value []byte) ([]byte, error) { return value, nil }).(func(T) ([]byte, error)); is {
		o.encode = raw // The SDK copies a record at once.
	}
	out.output, f.builder.Outputs = &bound[output[T]]{f, o}, append(f.builder.Outputs, o.Output)
}

// byTypeOfValue writes the value in an interface, such as proto.Message or any, as an Out of its own type does.
func byTypeOfValue(asJSON codec, hasSchema bool) func(reflect.Value) ([]byte, error) {
	return func(held reflect.Value) ([]byte, error) {
		switch v := held.Elem(); {
		case !v.IsValid() || v.Kind() == reflect.Pointer && v.IsNil():
			return nil, errNilRecord
		case v.Type() == bytesType:
			return v.Bytes(), nil
		case v.Kind() == reflect.String && !hasSchema:
			return []byte(v.String()), nil
		case isProto(v.Type()) && hasSchema:
			return protoAsJSON(v)
		case isProto(v.Type()):
			return protoCodec.encode(v)
		}
		return asJSON.encode(held)
	}
}

// protoAsJSON names the message, because its schema may have several.
func protoAsJSON(v reflect.Value) ([]byte, error) {
	message := v.Interface().(proto.Message)
	text, err := protojson.Marshal(message)
	if err != nil || text[0] != '{' { // A well-known type may be a plain value.
		return text, err
	}
	head := fmt.Appendf(nil, `{"@type":%q`, proto.MessageName(message))
	if len(text) > len("{}") {
		head = append(head, ',')
	}
	return append(head, text[1:]...), nil
}

// Publish writes a record whose key is the id of the address. In a [Batch], it has no key.
func (out Out[T]) Publish(ctx *Context, value T, headers ...Header) {
	key := ctx.ID()
	if ctx.turn.function.batchOf != nil {
		key = ""
	}
	out.PublishWithKey(ctx, key, value, headers...)
}

// PublishWithKey writes a record with another key. With the empty key, it has none.
func (out Out[T]) PublishWithKey(ctx *Context, key string, value T, headers ...Header) {
	o := out.output.in(ctx)
	if s := writePlain(o.plain, unsafe.Pointer(&value)); s != nil {
		ctx.publish(o.egress, o.Topic, key, s.text, headers)
		s.release()
		return
	}
	encoded, err := o.encode(value)
	if err != nil {
		_ = ctx.fail(fmt.Errorf("publish to the topic %s: %w", o.Topic, err))
		return
	}
	if encoded == nil {
		_ = ctx.failAtMistake("publishes nil bytes, which may mean a tombstone or an empty value: call Delete, or publish []byte{}")
		return
	}
	ctx.publish(o.egress, o.Topic, key, encoded, headers)
}

// publish stays out of generic code, in which the compiler would put each record on the heap.
//
//go:noinline
func (ctx *Context) publish(egress statefun.TypeName, topic, key string, value []byte, headers []Header) {
	ctx.sdk.Egress(egress, statefun.KafkaRecord{Topic: topic, Key: key, Value: value, Headers: headers})
}

// Delete writes a tombstone, which deletes the key from a compacted topic.
func (out Out[T]) Delete(ctx *Context, key string, headers ...Header) {
	o := out.output.in(ctx)
	ctx.sdk.Egress(o.egress, statefun.KafkaTombstone{Topic: o.Topic, Key: key, Headers: headers})
}
