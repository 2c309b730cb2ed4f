package schemas

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"
)

// protoSchema is a schema in Protobuf: a file, which may have several messages.
type protoSchema struct {
	file  protoreflect.FileDescriptor
	types protoTypes
}

// protoTypes finds extensions, and what an Any holds: a message of the schema, of its imports, or a well-known one.
type protoTypes struct{ *dynamicpb.Types }

func (t protoTypes) FindMessageByURL(url string) (protoreflect.MessageType, error) {
	found, err := t.Types.FindMessageByURL(url)
	if err == nil {
		return found, nil
	}
	if found, err := protoregistry.GlobalTypes.FindMessageByURL(url); err == nil && found.Descriptor().FullName().Parent() == wellKnown {
		return found, nil
	}
	return nil, fmt.Errorf("the type %.200q is neither in the schema nor in its imports", url)
}

var errIndexes = errors.New("it does not begin with the indexes of a Protobuf message")

// message reads the indexes before a message: their number, then the place of the message in the file and in each message around it.
// No indexes stand for the first message.
func (s *protoSchema) message(value []byte) (protoreflect.MessageDescriptor, []byte, error) {
	count, size := binary.Varint(value)
	if size <= 0 || count < 0 {
		return nil, nil, errIndexes
	}
	value = value[size:]
	var found protoreflect.MessageDescriptor
	among := s.file.Messages()
	for range max(count, 1) {
		var index int64
		if count > 0 {
			index, size = binary.Varint(value)
			if size <= 0 {
				return nil, nil, errIndexes
			}
			value = value[size:]
		}
		if index < 0 || index >= int64(among.Len()) || among.Get(int(index)).IsMapEntry() {
			return nil, nil, fmt.Errorf("the schema has no message with the index %d", index)
		}
		found = among.Get(int(index))
		among = found.Messages()
	}
	return found, value, nil
}

func appendIndexes(dst []byte, message protoreflect.MessageDescriptor) []byte {
	var indexes []int
	for d := protoreflect.Descriptor(message); d.Parent() != nil; d = d.Parent() {
		indexes = append(indexes, d.Index())
	}
	if len(indexes) == 1 && indexes[0] == 0 {
		return append(dst, 0)
	}
	dst = binary.AppendVarint(dst, int64(len(indexes)))
	for _, index := range slices.Backward(indexes) {
		dst = binary.AppendVarint(dst, int64(index))
	}
	return dst
}

// named finds a message of the file itself, as indexes cannot name one of its imports. No name means the first.
func (s *protoSchema) named(name string) (protoreflect.MessageDescriptor, error) {
	messages := s.file.Messages()
	if messages.Len() == 0 {
		return nil, errors.New("the schema has no message")
	}
	if name == "" {
		return messages.Get(0), nil
	}
	if t, err := s.types.FindMessageByName(protoreflect.FullName(name)); err == nil && t.Descriptor().ParentFile() == s.file && !t.Descriptor().IsMapEntry() {
		return t.Descriptor(), nil
	}
	var names []string
	for i := range messages.Len() {
		names = append(names, string(messages.Get(i).FullName()))
	}
	return nil, fmt.Errorf("the schema has no message %s: set valueMessage to one of %s", name, some(names))
}

// onlyField is the field that stands for a key, or nil if the whole message does.
func onlyField(message protoreflect.MessageDescriptor) protoreflect.FieldDescriptor {
	if message.Fields().Len() != 1 || hasOwnJSON(message) {
		return nil
	}
	return message.Fields().Get(0)
}

// hasOwnJSON tells the well-known types whose JSON is not an object of their fields.
func hasOwnJSON(message protoreflect.MessageDescriptor) bool {
	if message.FullName().Parent() != wellKnown {
		return false
	}
	switch message.Name() {
	case "Any", "Timestamp", "Duration", "FieldMask", "Struct", "Value", "ListValue",
		"BoolValue", "Int32Value", "Int64Value", "UInt32Value", "UInt64Value", "FloatValue", "DoubleValue", "StringValue", "BytesValue":
		return true
	}
	return false
}
