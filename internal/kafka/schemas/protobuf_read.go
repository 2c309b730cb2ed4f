package schemas

import (
	"cmp"
	"encoding/base64"
	"maps"
	"math"
	"slices"
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// protoReader writes a message as its standard JSON while it reads the bytes. The library's messages would take a hundred times as much
// memory as those. And package protojson cannot stop at a limit, though an empty message of two bytes becomes all its fields. It also varies
// its white space on purpose, and keys must be the same ids in each version of the worker.
type protoReader struct {
	protoScanner
	out    []byte
	max    int // the length that out may have
	merged int // bytes that were copied to join the parts of messages
	depth  int
	anys   int
	quote  string // around numbers of 64 bits. Keys have none: a field that grows from 32 bits must not change their ids
}

func (s *protoSchema) reader(dst []byte, limit int, quote string) *protoReader {
	return &protoReader{protoScanner: protoScanner{types: s.types, runs: make([]fieldRun, 0, 16)}, out: dst, max: len(dst) + limit, quote: quote}
}

func (s *protoSchema) decode(dst, value []byte, limit int) (json []byte, name string, err error) {
	message, data, err := s.message(value)
	if err != nil {
		return dst, "", err
	}
	r := s.reader(dst, limit, `"`)
	if message == s.messages[0] || hasOwnJSON(message) {
		err = r.message(message, data)
	} else {
		err = r.inside(message, data, func(runs []fieldRun) error {
			r.out = append(r.out, '{')
			if s.needsMark(message, runs) {
				r.name("@type")
				r.out = appendString(r.out, string(message.FullName()))
			}
			return r.fields(message, runs)
		})
	}
	if err = cmp.Or(err, r.check()); err != nil {
		return dst, "", err
	}
	s.noteUnknown(r.unknown)
	return r.out, string(message.Name()), nil
}

func (s *protoSchema) decodeKey(value []byte) (string, error) {
	message, data, err := s.message(value)
	if err != nil {
		return "", err
	}
	r := s.reader(nil, maxKey, "")
	runs, err := r.scan(message, data)
	if err != nil {
		return "", err
	}
	name := ""
	switch f := onlyField(message); {
	case f == nil:
		err = r.message(message, data)
	case f.HasPresence() && (len(runs) == 0 || runs[0].field != f):
		name, err = f.JSONName(), errNullKey
	default:
		own, _ := cutRuns(runs, f)
		name, err = f.JSONName(), r.field(f, own)
	}
	if err = cmp.Or(err, r.check()); err != nil {
		return "", inKey(name, err)
	}
	id, err := simpleText(r.out)
	return id, inKey(name, err)
}

func (r *protoReader) check() error {
	if len(r.out) > r.max || r.merged > r.max+maxKey {
		return ErrTooLarge
	}
	return nil
}

// message allows for missing required fields: functions get what the producer wrote.
func (r *protoReader) message(message protoreflect.MessageDescriptor, data []byte) error {
	return r.inside(message, data, func(runs []fieldRun) error {
		if hasOwnJSON(message) {
			return r.wellKnown(message, runs, data)
		}
		r.out = append(r.out, '{')
		return r.fields(message, runs)
	})
}

// inside calls read with the runs of a message, one level deeper.
func (r *protoReader) inside(message protoreflect.MessageDescriptor, data []byte, read func([]fieldRun) error) error {
	if r.depth >= maxDepth {
		return errDeep
	}
	around := len(r.runs)
	runs, err := r.scan(message, data)
	if err != nil {
		return err
	}
	r.depth++
	err = read(runs)
	r.depth--
	r.runs = r.runs[:around]
	return err
}

// fields appends the fields in the order of the schema, and ends their object. A field that can tell whether it is set is left out
// if it is not; the others are written with their zero values.
func (r *protoReader) fields(message protoreflect.MessageDescriptor, runs []fieldRun) error {
	fields := message.Fields()
	for i := 0; i < fields.Len() || len(runs) > 0; i++ {
		var f protoreflect.FieldDescriptor
		if i < fields.Len() {
			f = fields.Get(i)
		} else {
			f = runs[0].field // an extension
		}
		var own []fieldRun
		own, runs = cutRuns(runs, f)
		if len(own) == 0 && f.HasPresence() {
			continue
		}
		r.name(f.JSONName())
		if err := r.field(f, own); err != nil {
			return inField(f.JSONName(), err)
		}
	}
	r.out = append(r.out, '}')
	return r.check()
}

// name begins a member of an object.
func (r *protoReader) name(name string) {
	if r.out[len(r.out)-1] != '{' {
		r.out = append(r.out, ',')
	}
	r.out = append(appendString(r.out, name), ':')
}

func (r *protoReader) field(f protoreflect.FieldDescriptor, runs []fieldRun) error {
	switch {
	case f.IsMap():
		return r.entries(f, runs)
	case f.IsList():
		return r.list(f, runs)
	}
	return r.value(f, r.single(f, runs))
}

// single is the value of a field that is no list. Of several values the last one counts, but messages are merged.
func (r *protoReader) single(f protoreflect.FieldDescriptor, runs []fieldRun) (last wireValue) {
	for v := range valuesOf(runs) {
		if len(last.bytes) == 0 || f.Message() == nil {
			last = v
			last.bytes = slices.Clip(last.bytes) // so that append copies
			continue
		}
		if len(last.bytes)+len(v.bytes) > cap(last.bytes) {
			r.merged += len(last.bytes)
		}
		last.bytes = append(last.bytes, v.bytes...)
	}
	return last
}

func (r *protoReader) list(f protoreflect.FieldDescriptor, runs []fieldRun) error {
	r.out = append(r.out, '[')
	n := 0
	item := func(v wireValue) error {
		if n > 0 {
			r.out = append(r.out, ',')
		}
		if err := r.value(f, v); err != nil {
			return inField(strconv.Itoa(n), err)
		}
		n++
		return nil
	}
	for v, packed := range valuesOf(runs) {
		var err error
		if packed {
			err = unpack(wireType(f), v.bytes, item)
		} else {
			err = item(v)
		}
		if err != nil {
			return err
		}
	}
	r.out = append(r.out, ']')
	return nil
}

func unpack(kind protowire.Type, data []byte, item func(wireValue) error) error {
	for len(data) > 0 {
		v, size := consumePacked(kind, data)
		if size < 0 {
			return wireError(protowire.ParseError(size))
		}
		if err := item(v); err != nil {
			return err
		}
		data = data[size:]
	}
	return nil
}

// entries sorts a map, as producers write it in any order. Of two entries with the same key the later one counts.
func (r *protoReader) entries(f protoreflect.FieldDescriptor, runs []fieldRun) error {
	values := map[string]wireValue{}
	for entry := range valuesOf(runs) {
		around := len(r.runs)
		parts, err := r.scan(f.Message(), entry.bytes)
		if err != nil {
			return err
		}
		key, value := cutRuns(parts, f.MapKey())
		values[mapKey(f.MapKey(), r.single(f.MapKey(), key))] = r.single(f.MapValue(), value)
		r.runs = r.runs[:around]
		if len(values) > r.max/len(`"":0,`) {
			return ErrTooLarge
		}
	}
	r.out = append(r.out, '{')
	for _, key := range slices.Sorted(maps.Keys(values)) {
		r.name(key)
		if err := r.value(f.MapValue(), values[key]); err != nil {
			return inField(key, err)
		}
	}
	r.out = append(r.out, '}')
	return nil
}

func mapKey(f protoreflect.FieldDescriptor, v wireValue) string {
	if f.Kind() == protoreflect.StringKind {
		return string(v.bytes)
	}
	return string(appendWhole(nil, f.Kind(), v.number))
}

func (r *protoReader) value(f protoreflect.FieldDescriptor, v wireValue) error {
	if err := r.check(); err != nil {
		return err
	}
	switch kind := f.Kind(); kind {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		return r.message(f.Message(), v.bytes)
	case protoreflect.StringKind:
		r.out = appendString(r.out, v.bytes)
	case protoreflect.BytesKind:
		r.out = append(base64.StdEncoding.AppendEncode(append(r.out, '"'), v.bytes), '"')
	case protoreflect.FloatKind:
		r.out = appendFloat(r.out, float64(math.Float32frombits(uint32(v.number))), 32)
	case protoreflect.DoubleKind:
		r.out = appendFloat(r.out, math.Float64frombits(v.number), 64)
	case protoreflect.EnumKind:
		r.symbol(f.Enum(), protoreflect.EnumNumber(v.number))
	case protoreflect.Int64Kind, protoreflect.Sint64Kind, protoreflect.Sfixed64Kind, protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		r.out = append(appendWhole(append(r.out, r.quote...), kind, v.number), r.quote...)
	default:
		r.out = appendWhole(r.out, kind, v.number)
	}
	return nil
}

// appendWhole appends a whole number or a boolean.
func appendWhole(dst []byte, kind protoreflect.Kind, number uint64) []byte {
	switch kind {
	case protoreflect.BoolKind:
		return strconv.AppendBool(dst, number != 0)
	case protoreflect.Int32Kind, protoreflect.Sfixed32Kind:
		return strconv.AppendInt(dst, int64(int32(number)), 10)
	case protoreflect.Sint32Kind:
		return strconv.AppendInt(dst, protowire.DecodeZigZag(number&math.MaxUint32), 10)
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
		return strconv.AppendUint(dst, number&math.MaxUint32, 10)
	case protoreflect.Int64Kind, protoreflect.Sfixed64Kind:
		return strconv.AppendInt(dst, int64(number), 10)
	case protoreflect.Sint64Kind:
		return strconv.AppendInt(dst, protowire.DecodeZigZag(number), 10)
	}
	return strconv.AppendUint(dst, number, 10)
}

func (r *protoReader) symbol(enum protoreflect.EnumDescriptor, number protoreflect.EnumNumber) {
	switch symbol := enum.Values().ByNumber(number); {
	case symbol == nil:
		r.out = strconv.AppendInt(r.out, int64(number), 10)
	case enum.FullName() == wellKnown+".NullValue":
		r.out = append(r.out, "null"...)
	default:
		r.out = appendString(r.out, string(symbol.Name()))
	}
}
