package sf

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// These types of package statefun appear in handlers.
type (
	// An Address is a function with an id.
	Address = statefun.Address
	// A Header is one of a record or a message.
	Header = statefun.Header
	// An Origin is the place of a record in Kafka.
	Origin = statefun.Origin
	// A Tick is the message of a [Cron].
	Tick = statefun.Tick
	// An Answer is a reply that chooses the status, the headers and the body for a web client.
	Answer = statefun.Answer
	// A Range chooses entries of a [Map].
	Range = statefun.Range
	// An Entry is a key of a [Map] with its value.
	Entry[K comparable, V any] = statefun.Entry[K, V]
	// A Window is a result of [Windows].
	Window[V any] = statefun.Window[V]
	// A Record is one of a [Batch].
	Record[M any] = statefun.Record[M]
	// A Tx is the transaction of [Once].
	Tx = statefun.Tx
)

// Named is a message with a type name of its own, such as bank/Charge. Other structs have the names
// of the application and of the Go type, such as shop/Order. Timers and messages wait under that
// name, so a struct that is renamed needs this method, with its old name.
type Named interface{ TypeName() string }

// Tombstone is the message for a record without a value, in a topic with several types: see [In].
type Tombstone struct{}

var (
	protoType = reflect.TypeFor[proto.Message]()
	bytesType = reflect.TypeFor[[]byte]()
	// tombstoneType has the name that it has in Python, so that both languages generate one module.
	tombstoneType = statefun.NewType[Tombstone]("statefun.python/Tombstone", tombstoneCodec{})
)

type tombstoneCodec struct{}

func (tombstoneCodec) Append(dst []byte, _ Tombstone) ([]byte, error) {
	return append(dst, "null"...), nil
}

// Decode refuses a value, because the worker gives this type also to the records that name none.
func (tombstoneCodec) Decode(src []byte) (Tombstone, error) {
	if !bytes.Equal(bytes.TrimSpace(src), []byte("null")) {
		return Tombstone{}, errors.New("the record names no type, and is no tombstone")
	}
	return Tombstone{}, nil
}

// builtIn are the types whose names and encodings are fixed.
var builtIn = map[reflect.Type]interface{ Name() statefun.TypeName }{
	reflect.TypeFor[string](): statefun.String, reflect.TypeFor[bool](): statefun.Bool,
	reflect.TypeFor[int64](): statefun.Int64, reflect.TypeFor[float64](): statefun.Float64,
	reflect.TypeFor[Tick](): statefun.TickType, reflect.TypeFor[WebRequest](): webRequestType,
	reflect.TypeFor[Answer](): statefun.AnswerType, reflect.TypeFor[Tombstone](): tombstoneType,
}

// isProto is false for a struct that only embeds a Protobuf message, and for an interface.
func isProto(t reflect.Type) bool {
	if t.Kind() != reflect.Pointer || !t.Implements(protoType) || t.Elem().Kind() != reflect.Struct {
		return false
	}
	for field := range t.Elem().Fields() {
		if field.Anonymous {
			return false
		}
	}
	return true
}

// isJSON reports whether a message of the type travels as JSON.
func isJSON(t reflect.Type) bool { return withoutPointer(t).Kind() == reflect.Struct && !isProto(t) }

// typeName returns the name under which messages of a type travel and wait.
func typeName(namespace string, t reflect.Type) statefun.TypeName {
	switch {
	case builtIn[t] != nil:
		return builtIn[t].Name()
	case t == bytesType:
		return statefun.TypeName(namespace + "/bytes")
	case isProto(t):
		return statefun.TypeName("type.googleapis.com/" + proto.MessageName(reflect.Zero(t).Interface().(proto.Message)))
	}
	t = withoutPointer(t)
	if named, is := reflect.New(t).Interface().(Named); is {
		return statefun.TypeName(named.TypeName())
	}
	return statefun.TypeName(namespace + "/" + t.Name())
}

func withoutPointer(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}

// readType returns the type that reads messages. For JSON it is the SDK's, which also takes the
// spellings of other programs.
func readType[M any](namespace string) statefun.Type[M] {
	if t := reflect.TypeFor[M](); builtIn[t] == nil && isJSON(t) {
		return statefun.JSON[M](typeName(namespace, t))
	}
	return writeType[M](namespace)
}

// outsideType is readType for messages from outside the application, which must have all fields.
func outsideType[M any](namespace string) statefun.Type[M] {
	t := readType[M](namespace)
	if builtIn[reflect.TypeFor[M]()] != nil {
		return t
	}
	return statefun.NeedFields(t)
}

// writeType returns the type that writes messages. It refuses a value that would arrive changed.
func writeType[M any](namespace string) statefun.Type[M] {
	t := reflect.TypeFor[M]()
	if known, is := builtIn[t].(statefun.Type[M]); is {
		return known
	}
	if t == bytesType { // With its own type, the SDK need not copy the whole message before it decodes.
		return any(statefun.Bytes(typeName(namespace, t))).(statefun.Type[M])
	}
	return statefun.NewType[M](typeName(namespace, t), typedCodec[M]{messageCodec(t)})
}

// ownType is writeType for a message that the application reads itself.
func ownType[M any](namespace string) statefun.Type[M] {
	if t := reflect.TypeFor[M](); builtIn[t] == nil && isJSON(t) {
		return statefun.NewType[M](typeName(namespace, t), typedCodec[M]{ownJSONCodec(t)})
	}
	return writeType[M](namespace)
}

// anyType is writeType for a type that is known only by reflection.
func anyType(namespace string, t reflect.Type) statefun.Type[any] {
	return statefun.NewType[any](typeName(namespace, t), anyCodec{messageCodec(t)})
}

func messageCodec(t reflect.Type) codec {
	if isJSON(t) {
		return jsonCodec(t)
	}
	_, c := stateCodec("", t, "")
	return c
}

// decodeInto reads a message for the test kit.
func decodeInto(namespace string, m statefun.Message, into any) error {
	target := reflect.ValueOf(into).Elem()
	if name := typeName(namespace, target.Type()); name != m.Type() {
		return fmt.Errorf("the message has the type %s, and not %s", m.Type(), name)
	}
	return messageCodec(target.Type()).decode(m.Bytes(), target)
}

// checkMessage refuses a type that cannot be a message.
func (f *function) checkMessage(t reflect.Type) {
	name, own := typeName(f.builder.Name, t), withoutPointer(t)
	_, _, badName := name.Split()
	_, hasMethod := reflect.PointerTo(own).MethodByName("TypeName")
	switch other := f.builder.typeNames[name]; {
	case builtIn[t] != nil, t == bytesType, isProto(t):
	case isProto(reflect.PointerTo(t)):
		f.refuse("%s is a Protobuf message: write *%[1]s", t)
	case builtIn[own] != nil:
		f.refuse("%s cannot be a message: write %s, without *", t, own)
	case hasMethod && (badName != nil || !reflect.PointerTo(own).Implements(reflect.TypeFor[Named]())):
		f.refuse("the method TypeName of %s must take nothing, and return a string such as \"shop/Order\"", own)
	case own.Kind() != reflect.Struct || badName != nil || strings.Contains(string(name), "["):
		f.refuse("%s cannot be a message: use a named struct without type parameters, a Protobuf message, string, int64, float64, bool or []byte", t)
	case other != nil && other != own:
		f.refuse("%s and %s both have the type name %s: give one of them its own method TypeName", other, own, name)
	case other == nil:
		f.builder.typeNames[name] = own
		f.checkJSON(t, ofOutside)
	}
}

// checkSent is checkMessage for a type that the application both writes and reads.
func (f *function) checkSent(t reflect.Type) {
	f.checkMessage(t)
	if isJSON(t) && builtIn[t] == nil {
		f.checkJSON(t, ofMessage)
	}
}
