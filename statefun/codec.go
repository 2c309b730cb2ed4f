package statefun

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"unicode/utf8"
	"unsafe"

	"google.golang.org/protobuf/proto"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/plainjson"
	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/lenient"
	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/readback"
	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/unread"
	"github.com/statefun-kafka/statefun-kafka/statefun/internal/declared"
)

// A Codec turns values of a Go type into bytes and back. Append appends the encoding of a value to dst. Decode
// reads one; it must not keep src. Both are called by several goroutines at once.
type Codec[T any] interface {
	Append(dst []byte, value T) ([]byte, error)
	Decode(src []byte) (T, error)
}

// A Type is a Go type with the name that functions in all languages know it by, and its encoding. It is for messages and
// for state alike.
type Type[T any] struct {
	name   TypeName
	codec  Codec[T]
	simple bool // one of the six that all SDKs have
}

// NewType makes a type with an encoding of its own.
func NewType[T any](name TypeName, codec Codec[T]) Type[T] {
	warnOfTypeName(name)
	return Type[T]{name: name, codec: codec}
}

// JSON makes a type whose values travel as JSON, as package encoding/json writes and reads it.
//
// A message may also be spelled as other programs spell it, wherever that has one meaning: orderId for the field order_id or OrderID,
// "1200" and 1200.0 for an integer, "NaN" for a float, a date for a [time.Time], "1.5s" for a [time.Duration]. A number that would have
// to be rounded makes the message invalid. In a value of type any, such a number is a [json.Number]. The page docs/reference/json.md has all rules.
//
// A [Handler] refuses a state with a field that JSON would lose, such as an unexported one without `json:"-"`. In a message, such a
// field fails the call that would lose a value. So does a stored value that no field takes, and a state that would come back changed.
func JSON[T any](name TypeName) Type[T] {
	declared.JSON(string(name), reflect.TypeFor[T]())
	c := jsonCodec[T]{guard: readback.Of(reflect.TypeFor[T]())}
	if c.guard.Unreadable == "" { // The plain way would pass an unexported field in silence.
		c.plain = plainjson.Of(reflect.TypeFor[T]())
	}
	return NewType[T](name, c)
}

// Protobuf makes the type of a protobuf message, under the name that the SDKs of all languages give it:
// type.googleapis.com/ and the message's full name. T is the pointer type, as in Protobuf[*pb.Order]().
func Protobuf[T proto.Message]() Type[T] {
	var none T
	return ProtobufAs[T](TypeName("type.googleapis.com/" + string(proto.MessageName(none))))
}

// ProtobufAs makes the type of a protobuf message under another name.
func ProtobufAs[T proto.Message](name TypeName) Type[T] { return NewType[T](name, protobufCodec[T]{}) }

// Bytes makes a type whose values are bytes as they are, such as those of an ingress with a valueType of its own.
func Bytes(name TypeName) Type[[]byte] { return NewType[[]byte](name, bytesCodec{}) }

// Text makes a type whose values are plain UTF-8 text, such as those of an ingress whose producers know nothing of StateFun. The
// values of [String] are protobuf messages.
func Text(name TypeName) Type[string] { return NewType[string](name, textCodec{}) }

var errNoCodec = errors.New("the type has no codec: make it with NewType, JSON, Protobuf, Text or Bytes")

// Name is the type's name.
func (t Type[T]) Name() TypeName { return t.name }

// Of makes a value to be sent. A value that cannot be encoded makes the call fail in which it is sent.
func (t Type[T]) Of(value T) TypedValue {
	v := TypedValue{typename: t.name}
	if t.simple {
		v.setSimple(any(value))
		return v
	}
	v.encoded, v.err = t.Encode(value)
	return v
}

// Encoded makes a value of bytes that are the encoding of one already. They are not copied, so they must not be changed.
func Encoded(name TypeName, value []byte) TypedValue {
	return TypedValue{typename: name, encoded: value}
}

// Is tells whether a message is of this type.
func (t Type[T]) Is(m Message) bool { return string(m.typename) == string(t.name) }

// From reads a message. If the message is of another type or cannot be decoded, the error is an [*InvalidMessageError].
func (t Type[T]) From(m Message) (value T, err error) { return t.from(m, lenient.Reader{}) }

// from uses the reader if the type is one of JSON.
func (t Type[T]) from(m Message, reader lenient.Reader) (value T, err error) {
	if t.codec == nil {
		return value, errNoCodec
	}
	if !t.Is(m) {
		return value, m.invalid(fmt.Errorf("the message is of type %s, not %s", m.typename, t.name))
	}
	m.followCopy()
	messages, isJSON := t.codec.(jsonCodec[T])
	if messages.plain.Read(m.value, unsafe.Pointer(&value)) { // It only reads, so it needs no copy.
		return value, nil
	}
	if !t.onlyReads() {
		m.own()
	}
	if isJSON {
		reader.Logger, reader.NeedsFields = m.logger, messages.needsFields
		value, err = messages.decodeMessage(m, reader)
		if isLost(err) {
			return value, fmt.Errorf("read a message %s: %w", t.name, err)
		}
	} else {
		value, err = t.codec.Decode(m.value)
	}
	if err == nil {
		return value, nil
	}
	if asInvalid(err) == nil {
		err = fmt.Errorf("decode %s: %w", t.name, err)
	}
	return value, m.invalid(err)
}

// onlyReads reports whether the codec is known to neither change nor keep what it decodes. Those of JSON and protobuf are not, because they
// pass the bytes to methods of the program.
func (t *Type[T]) onlyReads() bool {
	switch any(t.codec).(type) {
	case bytesCodec, textCodec:
		return true
	}
	return t.simple
}

// Encode returns the bytes of a value.
func (t Type[T]) Encode(value T) ([]byte, error) { return t.append(nil, value) }

func (t Type[T]) append(dst []byte, value T) ([]byte, error) {
	if t.codec == nil {
		return dst, errNoCodec
	}
	encoded, err := t.codec.Append(dst, value)
	if err != nil {
		return dst, fmt.Errorf("encode %s: %w", t.name, notInvalid(err))
	}
	return encoded, nil
}

// Decode reads the bytes of a value, as a state is read. Its error is never an [*InvalidMessageError].
func (t Type[T]) Decode(src []byte) (T, error) {
	if t.codec == nil {
		var none T
		return none, errNoCodec
	}
	value, err := t.codec.Decode(src)
	if err != nil {
		return value, fmt.Errorf("decode %s: %w", t.name, notInvalid(err))
	}
	return value, nil
}

// zero is what an absent state reads as: the zero value, and of a protobuf message an empty one.
func (t Type[T]) zero() T {
	if maker, ok := t.codec.(interface{ zero() T }); ok {
		return maker.zero()
	}
	var none T
	return none
}

type jsonCodec[T any] struct {
	plain       *plainjson.Type // nil unless T is plain
	guard       *readback.Guard
	needsFields bool
	isOwn       bool // The program reads what it has written, as in a state.
}

// asOwn sets isOwn of a type of JSON.
func (t Type[T]) asOwn(isOwn bool) Type[T] {
	if c, is := t.codec.(jsonCodec[T]); is {
		c.isOwn = isOwn
		t.codec = c
	}
	return t
}

// Append writes value as JSON.
func (c jsonCodec[T]) Append(dst []byte, value T) ([]byte, error) {
	text, isPlain := c.plain.Append(nil, unsafe.Pointer(&value)) // After an error, dst must still have the old value of a state.
	if isPlain && dst == nil {
		return text, nil
	}
	var err error
	if !isPlain {
		text, err = c.marshal(value)
	}
	return append(dst, text...), err
}

func (c jsonCodec[T]) marshal(value T) ([]byte, error) {
	text, err := json.Marshal(value)
	v := reflect.ValueOf(&value).Elem()
	if c.isOwn {
		err = c.guard.CheckWritten(v, text, err)
	}
	switch {
	case err != nil:
		return nil, err
	case c.isOwn:
		return text, c.guard.CheckHalves(v, text)
	}
	return text, c.guard.CheckLosses(v, text)
}

// Decode reads JSON, which must be one value.
func (c jsonCodec[T]) Decode(src []byte) (T, error) {
	var plain T
	if c.plain.Read(src, unsafe.Pointer(&plain)) {
		return plain, nil
	}
	var value T
	if c.isOwn {
		err := unread.Unmarshal(src, &value)
		return value, err
	}
	err := json.Unmarshal(src, &value)
	plainjson.DropLocalZones(src, &value)
	return value, err
}

// decodeMessage returns an *unread.LostError if a value would be lost that was meant for a field.
func (c jsonCodec[T]) decodeMessage(m Message, reader lenient.Reader) (value T, err error) {
	read := func(src []byte, into any) error { return readMessage(reader, src, into) }
	if c.isOwn {
		err = unread.UnmarshalWith(read, m.value, &value)
		if isLost(err) && m.Origin().Topic != "" { // A record that was passed on has the keys of its producer.
			err = nil
		}
		return value, err
	}
	if err := read(m.value, &value); err != nil || c.guard.Unreadable == "" {
		return value, err
	}
	if err := unread.Check(m.value, &value, read); err != nil {
		return value, fmt.Errorf("%s. Otherwise %w", c.guard.Unreadable, err)
	}
	return value, nil
}

func isLost(err error) bool {
	_, is := errors.AsType[*unread.LostError](err)
	return is
}

// readMessage reads JSON that another program may have written.
func readMessage(reader lenient.Reader, src []byte, into any) error {
	fault := reader.Unmarshal(src, into)
	if fault == nil {
		return nil
	}
	if isPassing(fault.Err) {
		return fault.Err
	}
	invalid := &InvalidMessageError{Field: fault.Path(), Err: fault.Err}
	if own := asInvalid(fault.Err); own != nil { // of an UnmarshalJSON method, which knows only the path below its value
		invalid.Field, invalid.Err = strings.Trim(invalid.Field+"."+own.Field, "."), own.Err
	}
	return invalid
}

type protobufCodec[T proto.Message] struct{}

// Append writes value as protobuf does.
func (protobufCodec[T]) Append(dst []byte, value T) ([]byte, error) {
	return proto.MarshalOptions{}.MarshalAppend(dst, value)
}

// Decode reads a message into a fresh one.
func (c protobufCodec[T]) Decode(src []byte) (T, error) {
	value := c.zero()
	return value, proto.Unmarshal(src, value)
}

func (protobufCodec[T]) zero() T {
	var none T
	return none.ProtoReflect().New().Interface().(T)
}

type bytesCodec struct{}

func (bytesCodec) Append(dst []byte, value []byte) ([]byte, error) { return append(dst, value...), nil }

// Decode copies: a function may change what it got, and what it got is also what the state holds.
func (bytesCodec) Decode(src []byte) ([]byte, error) { return clone(src), nil }

// clone returns a copy that is not nil. It is quicker than append.
func clone(b []byte) []byte {
	copied := make([]byte, len(b))
	copy(copied, b)
	return copied
}

type textCodec struct{}

func (textCodec) Append(dst []byte, value string) ([]byte, error) {
	if !utf8.ValidString(value) {
		return dst, errStringNotUTF8
	}
	return append(dst, value...), nil
}

func (textCodec) Decode(src []byte) (string, error) {
	if !utf8.Valid(src) {
		return "", errNotUTF8
	}
	return string(src), nil
}
