package schemas

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

// maxAny is how many messages of the type Any may stand in each other: each is a copy of all that it holds.
const maxAny = 10

// protoReader writes a message as its standard JSON. Package protojson cannot stop at a limit, though an empty message of two bytes
// becomes all its fields. It also varies its white space on purpose, and keys must be the same ids in each version of the worker.
type protoReader struct {
	types protoTypes
	out   []byte
	max   int // the length that out may have
	depth int
	anys  int
	quote string // around numbers of 64 bits. Keys have none: a field that grows from 32 bits must not change their ids
}

func (s *protoSchema) decode(dst, value []byte, limit int) (json []byte, name string, err error) {
	r := protoReader{types: s.types, out: dst, max: len(dst) + limit, quote: `"`}
	m, err := s.unmarshal(value)
	if err == nil {
		err = r.message(m)
	}
	if err = cmp.Or(err, r.check()); err != nil {
		return dst, "", err
	}
	return r.out, string(m.Descriptor().Name()), nil
}

func (s *protoSchema) decodeKey(value []byte) (string, error) {
	m, err := s.unmarshal(value)
	if err != nil {
		return "", err
	}
	r := protoReader{types: s.types, max: maxKey}
	name := ""
	switch f := onlyField(m.Descriptor()); {
	case f == nil:
		err = r.message(m)
	case f.HasPresence() && !m.Has(f):
		name, err = f.JSONName(), errNullKey
	default:
		name, err = f.JSONName(), r.field(f, m.Get(f))
	}
	if err = cmp.Or(err, r.check()); err != nil {
		return "", inKey(name, err)
	}
	id, err := simpleText(r.out)
	return id, inKey(name, err)
}

func (s *protoSchema) unmarshal(value []byte) (protoreflect.Message, error) {
	descriptor, value, err := s.message(value)
	if err != nil {
		return nil, err
	}
	return s.types.unmarshal(descriptor, value, maxDepth)
}

// unmarshal allows for missing required fields: functions get what the producer wrote.
func (t protoTypes) unmarshal(descriptor protoreflect.MessageDescriptor, value []byte, depth int) (protoreflect.Message, error) {
	options := proto.UnmarshalOptions{AllowPartial: true, DiscardUnknown: true, Resolver: t, RecursionLimit: max(depth, 1)}
	m, err := unmarshalWith(options, descriptor, value)
	if err != nil {
		return nil, blame(options, descriptor, value, plainError{err}, 4)
	}
	return m, nil
}

// unmarshalWith catches the panic of the library at an entry of a map that has a second key of another type: one record must not end the worker.
func unmarshalWith(options proto.UnmarshalOptions, descriptor protoreflect.MessageDescriptor, value []byte) (m *dynamicpb.Message, err error) {
	defer func() {
		if recover() != nil {
			err = errors.New("it is not valid Protobuf")
		}
	}()
	m = dynamicpb.NewMessage(descriptor)
	return m, options.Unmarshal(value, m)
}

// blame names the field that err is about, which the library does not. Each level reads the value again, so it looks only at a few.
func blame(options proto.UnmarshalOptions, descriptor protoreflect.MessageDescriptor, value []byte, err error, levels int) error {
	for levels > 0 && len(value) > 0 {
		number, kind, tag := protowire.ConsumeTag(value)
		if tag < 0 {
			break
		}
		size := protowire.ConsumeFieldValue(number, kind, value[tag:])
		if size >= 0 {
			if _, err := unmarshalWith(options, descriptor, value[:tag+size]); err == nil {
				value = value[tag+size:]
				continue
			}
		}
		f := descriptor.Fields().ByNumber(number)
		if f == nil {
			break
		}
		if size < 0 && kind != protowire.VarintType {
			err = errShort
		}
		if inner, n := protowire.ConsumeBytes(value[tag:]); n >= 0 && kind == protowire.BytesType && f.Message() != nil {
			options.RecursionLimit = max(options.RecursionLimit-1, 1)
			err = blame(options, f.Message(), inner, err, levels-1)
		}
		return inField(f.JSONName(), err)
	}
	return err
}

func (r *protoReader) check() error {
	if len(r.out) > r.max {
		return ErrTooLarge
	}
	return nil
}

func (r *protoReader) message(m protoreflect.Message) error {
	r.depth++
	defer func() { r.depth-- }()
	switch {
	case m.Descriptor().FullName() == wellKnown+".Any":
		return r.any(m)
	case hasOwnJSON(m.Descriptor()): // these grow only by a small factor
		text, err := protojson.Marshal(m.Interface())
		if err != nil {
			return plainError{err}
		}
		out := bytes.NewBuffer(r.out)
		err = json.Compact(out, text)
		r.out = out.Bytes()
		return err
	}
	r.out = append(r.out, '{')
	return r.fields(m)
}

// fields appends the fields in the order of the schema, and ends their object. A field that can tell whether it is set is left out
// if it is not; the others are written with their zero values.
func (r *protoReader) fields(m protoreflect.Message) error {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		if f.HasPresence() && !m.Has(f) {
			continue
		}
		if err := r.member(f, m); err != nil {
			return err
		}
	}
	for _, f := range extensionsOf(m) {
		if err := r.member(f, m); err != nil {
			return err
		}
	}
	r.out = append(r.out, '}')
	return nil
}

func extensionsOf(m protoreflect.Message) []protoreflect.FieldDescriptor {
	if m.Descriptor().ExtensionRanges().Len() == 0 {
		return nil
	}
	var set []protoreflect.FieldDescriptor
	for f := range m.Range {
		if f.IsExtension() {
			set = append(set, f)
		}
	}
	slices.SortFunc(set, func(a, b protoreflect.FieldDescriptor) int { return cmp.Compare(a.FullName(), b.FullName()) })
	return set
}

func (r *protoReader) member(f protoreflect.FieldDescriptor, m protoreflect.Message) error {
	r.name(f.JSONName())
	if err := r.field(f, m.Get(f)); err != nil {
		return inField(f.JSONName(), err)
	}
	return r.check()
}

// name begins a member of an object.
func (r *protoReader) name(name string) {
	if r.out[len(r.out)-1] != '{' {
		r.out = append(r.out, ',')
	}
	r.out = append(appendString(r.out, name), ':')
}

func (r *protoReader) field(f protoreflect.FieldDescriptor, v protoreflect.Value) error {
	if f.IsMap() {
		return r.entries(f, v.Map())
	}
	if !f.IsList() {
		return r.value(f, v)
	}
	r.out = append(r.out, '[')
	for i := range v.List().Len() {
		if i > 0 {
			r.out = append(r.out, ',')
		}
		if err := r.value(f, v.List().Get(i)); err != nil {
			return inField(strconv.Itoa(i), err)
		}
	}
	r.out = append(r.out, ']')
	return nil
}

// entries sorts a map, as producers write it in any order.
func (r *protoReader) entries(f protoreflect.FieldDescriptor, entries protoreflect.Map) error {
	type entry struct {
		key   string
		value protoreflect.Value
	}
	sorted := make([]entry, 0, entries.Len())
	for key, value := range entries.Range {
		sorted = append(sorted, entry{key.String(), value})
	}
	slices.SortFunc(sorted, func(a, b entry) int { return cmp.Compare(a.key, b.key) })
	r.out = append(r.out, '{')
	for _, e := range sorted {
		r.name(e.key)
		if err := r.value(f.MapValue(), e.value); err != nil {
			return inField(e.key, err)
		}
	}
	r.out = append(r.out, '}')
	return nil
}

func (r *protoReader) value(f protoreflect.FieldDescriptor, v protoreflect.Value) error {
	if err := r.check(); err != nil {
		return err
	}
	switch f.Kind() {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		return r.message(v.Message())
	case protoreflect.BoolKind:
		r.out = strconv.AppendBool(r.out, v.Bool())
	case protoreflect.StringKind:
		r.out = appendString(r.out, v.String())
	case protoreflect.BytesKind:
		r.out = append(base64.StdEncoding.AppendEncode(append(r.out, '"'), v.Bytes()), '"')
	case protoreflect.FloatKind:
		r.out = appendFloat(r.out, v.Float(), 32)
	case protoreflect.DoubleKind:
		r.out = appendFloat(r.out, v.Float(), 64)
	case protoreflect.Int32Kind, protoreflect.Sint32Kind, protoreflect.Sfixed32Kind:
		r.out = strconv.AppendInt(r.out, v.Int(), 10)
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
		r.out = strconv.AppendUint(r.out, v.Uint(), 10)
	case protoreflect.Int64Kind, protoreflect.Sint64Kind, protoreflect.Sfixed64Kind:
		r.out = append(strconv.AppendInt(append(r.out, r.quote...), v.Int(), 10), r.quote...)
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		r.out = append(strconv.AppendUint(append(r.out, r.quote...), v.Uint(), 10), r.quote...)
	case protoreflect.EnumKind:
		r.symbol(f.Enum(), v.Enum())
	}
	return nil
}

func (r *protoReader) symbol(enum protoreflect.EnumDescriptor, number protoreflect.EnumNumber) {
	switch symbol := enum.Values().ByNumber(number); {
	case enum.FullName() == wellKnown+".NullValue":
		r.out = append(r.out, "null"...)
	case symbol == nil:
		r.out = strconv.AppendInt(r.out, int64(number), 10)
	default:
		r.out = appendString(r.out, string(symbol.Name()))
	}
}

// any appends the message that an Any holds, with its type.
func (r *protoReader) any(m protoreflect.Message) error {
	r.anys++
	defer func() { r.anys-- }()
	if r.anys > maxAny {
		return fmt.Errorf("more than %d messages of the type Any stand in each other", maxAny)
	}
	fields := m.Descriptor().Fields()
	url, value := m.Get(fields.ByNumber(1)).String(), m.Get(fields.ByNumber(2)).Bytes()
	if url == "" && len(value) == 0 {
		r.out = append(r.out, "{}"...)
		return nil
	}
	t, err := r.types.FindMessageByURL(url)
	if err != nil {
		return err
	}
	held, err := r.types.unmarshal(t.Descriptor(), value, maxDepth-r.depth)
	if err != nil {
		return err
	}
	r.out = appendString(append(r.out, `{"@type":`...), url)
	if !hasOwnJSON(t.Descriptor()) {
		return r.fields(held)
	}
	r.name("value")
	err = r.message(held)
	r.out = append(r.out, '}')
	return err
}
