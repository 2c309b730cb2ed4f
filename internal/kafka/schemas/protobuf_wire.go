package schemas

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/protofield"
)

// A fieldRun is a part of a message with one or more values of the same field, each with its tag. Serializers write one for each field
// that is set, so the runs of a message take little memory however many values it has.
type fieldRun struct {
	field protoreflect.FieldDescriptor
	data  []byte
}

// maxRuns bounds the runs of a message and of those around it.
const maxRuns = 1 << 20

// A wireValue is a number, or the bytes of a string or a message.
type wireValue struct {
	number uint64
	bytes  []byte
}

// protoScanner finds the fields of messages.
type protoScanner struct {
	types   protoTypes
	runs    []fieldRun // of the message that is being read, after those of the messages around it
	unknown string     // describes the first field that the schema does not have
}

// scan appends the runs of a message to s.runs and returns them, in the order of the schema with extensions last. Their tags, lengths and
// strings are valid.
func (s *protoScanner) scan(message protoreflect.MessageDescriptor, data []byte) ([]fieldRun, error) {
	first, previous := len(s.runs), protowire.Number(0)
	var f protoreflect.FieldDescriptor
	for len(data) > 0 {
		value, rest, damage := protofield.Next(data)
		number, size := value.Number, len(data)-len(rest)
		if number == 0 { // the tag is damaged
			return nil, errNoProtobuf
		}
		if number != previous {
			f = s.field(message, number)
		}
		if err := checkWire(f, value, damage); err != nil {
			return nil, err
		}
		switch {
		case f == nil:
		case number == previous:
			run := &s.runs[len(s.runs)-1]
			run.data = run.data[:len(run.data)+size]
		case len(s.runs) >= maxRuns:
			return nil, fmt.Errorf("its values change from one field to another more than %d times", maxRuns)
		default:
			s.runs = append(s.runs, fieldRun{f, data[:size]})
		}
		data, previous = rest, number
	}
	runs := s.runs[first:]
	if message.Oneofs().Len() > 0 {
		runs = lastOfOneofs(runs)
	}
	slices.SortStableFunc(runs, func(a, b fieldRun) int { return compareFields(a.field, b.field) })
	return runs, nil
}

// field is nil for a number that the schema does not have.
func (s *protoScanner) field(message protoreflect.MessageDescriptor, number protowire.Number) protoreflect.FieldDescriptor {
	if f := message.Fields().ByNumber(number); f != nil {
		return f
	}
	if message.ExtensionRanges().Has(number) {
		if extension, err := s.types.FindExtensionByNumber(message.FullName(), number); err == nil {
			return extension.TypeDescriptor()
		}
	}
	if s.unknown == "" {
		s.unknown = fmt.Sprintf("field %d of %s", number, message.FullName())
	}
	return nil
}

var errNoProtobuf = errors.New("it is not valid Protobuf")

// checkWire refuses a value that is damaged or does not fit its field, which may be nil. The damage is the error of protofield.Next.
// Libraries drop a value of the wrong type, but then a function would get a zero that nobody wrote.
func checkWire(f protoreflect.FieldDescriptor, value protofield.Field, damage error) error {
	var err error
	switch kind := value.Type; {
	case damage != nil:
		err = wireError(damage)
	case f == nil:
	case kind != wireType(f) && !isPacked(f, kind):
		err = fmt.Errorf("its value has the wire type %d, and %s has %d: the producer has written it with another schema", kind, f.Kind(), wireType(f))
	case f.Kind() == protoreflect.StringKind:
		if !utf8.Valid(value.Value) {
			err = errors.New("it is not UTF-8, which a string must be: declare the field as bytes")
		}
	}
	if err != nil && f != nil {
		return inField(f.JSONName(), err)
	}
	return err
}

func wireError(damage error) error {
	if errors.Is(damage, io.ErrUnexpectedEOF) {
		return errShort
	}
	return errNoProtobuf
}

func wireType(f protoreflect.FieldDescriptor) protowire.Type {
	switch f.Kind() {
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.MessageKind:
		return protowire.BytesType
	case protoreflect.GroupKind:
		return protowire.StartGroupType
	case protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind, protoreflect.FloatKind:
		return protowire.Fixed32Type
	case protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind, protoreflect.DoubleKind:
		return protowire.Fixed64Type
	}
	return protowire.VarintType
}

// isPacked reports whether a value is several numbers. Each list of numbers may be written so, whatever its schema says.
func isPacked(f protoreflect.FieldDescriptor, kind protowire.Type) bool {
	return kind == protowire.BytesType && f.IsList() && f.Message() == nil && wireType(f) != protowire.BytesType
}

func compareFields(a, b protoreflect.FieldDescriptor) int {
	switch {
	case a.IsExtension() && b.IsExtension():
		return cmp.Compare(a.FullName(), b.FullName())
	case a.IsExtension():
		return 1
	case b.IsExtension():
		return -1
	}
	return cmp.Compare(a.Index(), b.Index())
}

// lastOfOneofs drops the runs that a later field of the same oneof replaces.
func lastOfOneofs(runs []fieldRun) []fieldRun {
	last := map[int]protoreflect.FieldDescriptor{} // by oneof; nil once another of its fields was seen
	for i, run := range slices.Backward(runs) {
		oneof := run.field.ContainingOneof()
		if oneof == nil {
			continue
		}
		if f, seen := last[oneof.Index()]; seen && f != run.field {
			runs[i].field = nil
		}
		last[oneof.Index()] = runs[i].field
	}
	return slices.DeleteFunc(runs, func(run fieldRun) bool { return run.field == nil })
}

// cutRuns separates the runs of a field from those behind them.
func cutRuns(runs []fieldRun, f protoreflect.FieldDescriptor) (own, rest []fieldRun) {
	n := 0
	for n < len(runs) && runs[n].field.Number() == f.Number() {
		n++
	}
	return runs[:n], runs[n:]
}

// valuesOf gives the values of runs, each with whether it is packed.
func valuesOf(runs []fieldRun) iter.Seq2[wireValue, bool] {
	return func(yield func(wireValue, bool) bool) {
		for _, run := range runs {
			for f := range protofield.UntilDamage(run.data) {
				if !yield(wireValueOf(f), isPacked(run.field, f.Type)) {
					return
				}
			}
		}
	}
}

func wireValueOf(f protofield.Field) (v wireValue) {
	switch f.Type {
	case protowire.BytesType:
		v.bytes = f.Value
	case protowire.StartGroupType:
		v.bytes, _ = protowire.ConsumeGroup(f.Number, f.Value)
	default:
		v.number = f.Bits()
	}
	return v
}

// consumePacked reads one number of a packed list. The size is negative if it is damaged.
func consumePacked(kind protowire.Type, data []byte) (v wireValue, size int) {
	switch kind {
	case protowire.Fixed64Type:
		v.number, size = protowire.ConsumeFixed64(data)
	case protowire.Fixed32Type:
		var bits uint32
		bits, size = protowire.ConsumeFixed32(data)
		v.number = uint64(bits)
	default:
		v.number, size = protowire.ConsumeVarint(data)
	}
	return v, size
}
