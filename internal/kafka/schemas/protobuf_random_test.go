package schemas

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/bufbuild/protocompile"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/statefun-kafka/statefun-kafka/test/harness/seed"
)

var (
	protoKeyTypes   = strings.Fields("int32 int64 uint32 uint64 sint32 sint64 fixed32 fixed64 sfixed32 sfixed64 bool string")
	protoOtherTypes = strings.Fields("float double bytes string Size M0 M1 M2")
	protoKnownTypes = strings.Fields("Any Timestamp Duration Struct Value ListValue NullValue Empty FieldMask " +
		"BoolValue Int64Value UInt64Value FloatValue DoubleValue StringValue BytesValue")
)

// randomProtoFile has the messages M0, M1 and M2. The last is often a twin of the first.
func randomProtoFile(r *rand.Rand) string {
	syntax := oneOf(r, `syntax = "proto2";`, `syntax = "proto3";`, `edition = "2023";`)
	text := syntax + ` package shop; enum Size { option allow_alias = true; S = 0; SMALL = 0; M = 1; BELOW = -1; }`
	for _, file := range strings.Fields("any timestamp duration struct empty field_mask wrappers") {
		text += `import "google/protobuf/` + file + `.proto";`
	}
	bodies := []string{randomProtoFields(r, syntax), randomProtoFields(r, syntax), randomProtoFields(r, syntax)}
	if r.IntN(3) == 0 {
		bodies[2] = bodies[0]
	}
	for i, body := range bodies {
		text += fmt.Sprintf("\nmessage M%d { %s }", i, body)
	}
	switch {
	case strings.Contains(syntax, "proto2"):
		text += `extend M1 { optional M0 more = 101; repeated sint64 also = 100; }`
	case strings.Contains(syntax, "edition"):
		text += `extend M1 { string more = 101; }`
	}
	return text
}

func randomProtoFields(r *rand.Rand, syntax string) (text string) {
	kind := func() string {
		return oneOf(r, oneOf(r, protoKeyTypes...), oneOf(r, protoOtherTypes...), "google.protobuf."+oneOf(r, protoKnownTypes...))
	}
	for _, n := range r.Perm(20)[:r.IntN(7)] {
		field := fmt.Sprintf(oneOf(r, "f%d", "some_name_%d", "Upper%d", "_x%d_y")+" = %[1]d", n+1)
		forms := []string{
			"repeated " + kind() + " " + field + ";",
			"repeated " + kind() + " " + field + fmt.Sprintf(` [json_name = "a \"näme\" %d"];`, n),
			"map<" + oneOf(r, protoKeyTypes...) + ", " + kind() + "> " + field + ";",
			fmt.Sprintf("oneof o%d { %s %s; %s other%[1]d = %[5]d; }", n, kind(), field, kind(), n+50),
		}
		switch {
		case strings.Contains(syntax, "proto2"):
			forms = append(forms, "optional "+kind()+" "+field+";", "optional sint32 "+field+" [default = -7];", "repeated Size "+field+" [packed = true];",
				fmt.Sprintf("%s group G%d = %d { optional %s in = 1; }", oneOf(r, "optional", "repeated"), n, n+1, kind()))
		case strings.Contains(syntax, "proto3"):
			forms = append(forms, kind()+" "+field+";", kind()+" "+field+";", "optional "+kind()+" "+field+";", "repeated float "+field+" [packed = false];")
		default:
			forms = append(forms, kind()+" "+field+";", "double "+field+" [features.field_presence = IMPLICIT];",
				"M1 "+field+" [features.message_encoding = DELIMITED];")
		}
		text += oneOf(r, forms...) + " "
	}
	if !strings.Contains(syntax, "proto3") {
		text += "extensions 100 to 110;"
	}
	return text
}

// protoMaker makes random messages of a file that the library has compiled.
type protoMaker struct {
	*rand.Rand
	file protoreflect.FileDescriptor
}

func (r protoMaker) message(d protoreflect.MessageDescriptor, depth int) *dynamicpb.Message {
	m := dynamicpb.NewMessage(d)
	set := func(name protoreflect.Name, v any) { m.Set(d.Fields().ByName(name), protoreflect.ValueOf(v)) }
	switch d.Name() {
	case "Any":
		held := oneOf(r.Rand, r.file.Messages().Get(1), r.file.Imports().Get(r.IntN(r.file.Imports().Len())).Messages().Get(0))
		// Without bytes it would keep those of another type when it is merged.
		if data, _ := (proto.MarshalOptions{Deterministic: true}).Marshal(r.message(held, depth-1)); len(data) > 0 {
			set("type_url", "type.googleapis.com/"+string(held.FullName()))
			set("value", data)
		}
	case "Timestamp", "Duration":
		set("seconds", oneOf[int64](r.Rand, 0, 1769919300, 253402300799))
		set("nanos", oneOf[int32](r.Rand, 0, 1, 120_000_000))
	case "FieldMask":
		m.Mutable(d.Fields().Get(0)).List().Append(protoreflect.ValueOf("order_id.x"))
	case "Value":
		set("number_value", oneOf(r.Rand, 1e-7, 1e21, math.Copysign(0, -1)))
		if f := d.Fields().Get(r.IntN(6)); f.Name() != "number_value" && f.Name() != "null_value" {
			r.fill(m, f, depth)
		} else if r.IntN(2) == 0 {
			set("null_value", protoreflect.EnumNumber(0))
		}
	default:
		for i := range d.Fields().Len() {
			if r.IntN(4) > 0 {
				r.fill(m, d.Fields().Get(i), depth)
			}
		}
	}
	return m
}

func (r protoMaker) fill(m protoreflect.Message, f protoreflect.FieldDescriptor, depth int) {
	switch {
	case f.Message() != nil && depth <= 0:
	case f.IsMap():
		for range r.IntN(3) {
			m.Mutable(f).Map().Set(r.value(f.MapKey(), depth).MapKey(), r.value(f.MapValue(), depth))
		}
	case f.IsList():
		for range r.IntN(3) {
			m.Mutable(f).List().Append(r.value(f, depth))
		}
	default:
		m.Set(f, r.value(f, depth))
	}
}

func (r protoMaker) value(f protoreflect.FieldDescriptor, depth int) protoreflect.Value {
	if f.Message() != nil {
		return protoreflect.ValueOfMessage(r.message(f.Message(), depth-1))
	}
	if f.Enum() != nil && f.Enum().Name() == "NullValue" {
		return protoreflect.ValueOfEnum(0)
	}
	bits := oneOf(r.Rand, 0, 1, math.MaxUint64, 1<<63, 1<<31, 1<<53+1, r.Uint64())
	number := oneOf(r.Rand, 0, math.Copysign(0, -1), math.NaN(), math.Inf(-1), math.MaxFloat32, 5e-324, r.NormFloat64(), r.NormFloat64()*1e25)
	text := oneOf(r.Rand, "", "null", "NaN", "@type", "a\"\\\n\x00<é\u2028😀\ufffd")
	return protoreflect.ValueOf(map[string]any{
		"bool": bits&1 == 1, "string": text, "bytes": []byte(text + "\xff")[bits&1:], "float": float32(number), "double": number,
		"enum":  protoreflect.EnumNumber(bits),
		"int32": int32(bits), "sint32": int32(bits), "sfixed32": int32(bits), "uint32": uint32(bits), "fixed32": uint32(bits),
		"int64": int64(bits), "sint64": int64(bits), "sfixed64": int64(bits), "uint64": bits, "fixed64": bits,
	}[f.Kind().String()])
}

// compileProto gives a file as the compiler of protocompile has it, with the types that it knows.
func compileProto(t *testing.T, text string) (protoreflect.FileDescriptor, *dynamicpb.Types) {
	t.Helper()
	source := &protocompile.SourceResolver{Accessor: protocompile.SourceAccessorFromMap(map[string]string{"shop.proto": text})}
	compiled, err := (&protocompile.Compiler{Resolver: protocompile.WithStandardImports(source)}).Compile(t.Context(), "shop.proto")
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	files := &protoregistry.Files{}
	err = files.RegisterFile(compiled[0])
	for i := range compiled[0].Imports().Len() {
		err = errors.Join(err, files.RegisterFile(compiled[0].Imports().Get(i).FileDescriptor))
	}
	if err != nil {
		t.Fatal(err)
	}
	return compiled[0], dynamicpb.NewTypes(files)
}

// record is a random message. Some are two in a row, which stand for one that is merged of both.
func (r protoMaker) record(d protoreflect.MessageDescriptor) (data []byte) {
	for range 1 + r.IntN(2) {
		m := r.message(d, 3)
		for i := range r.file.Extensions().Len() {
			if x := r.file.Extensions().Get(i); x.ContainingMessage() == d {
				r.fill(m, dynamicpb.NewExtensionType(x).TypeDescriptor(), 2)
			}
		}
		data, _ = proto.MarshalOptions{Deterministic: true}.MarshalAppend(data, m)
	}
	return data
}

func TestRandomProtobufIsPassedOnAsItWas(t *testing.T) {
	r := seed.Random(t)
	var passed, refused int
	for range 150 {
		text := randomProtoFile(r)
		file, types := compileProto(t, text)
		s := parsed(t, Protobuf, text)
		if r.IntN(2) == 0 {
			s = parsed(t, Protobuf, asDescriptor(t, s))
		}
		for i := range 12 {
			d := file.Messages().Get(i % 3)
			same, err := passOnProtobuf(s, types, d, protoMaker{r, file}.record(d))
			if err != nil {
				t.Fatalf("%s of\n%s\n%v", d.Name(), text, err)
			}
			if same {
				passed++
			} else {
				refused++
			}
		}
	}
	if passed < 200 || refused < 200 {
		t.Errorf("without the name of their message %d records were passed on and %d refused", passed, refused)
	}
}

// passOnProtobuf reads a message, compares its JSON with the library's, and writes it again. It reports whether that also works if nobody names
// the message.
func passOnProtobuf(s *Schema, types *dynamicpb.Types, d protoreflect.MessageDescriptor, data []byte) (unnamed bool, err error) {
	m := dynamicpb.NewMessage(d)
	if err := (proto.UnmarshalOptions{Resolver: types}).Unmarshal(data, m); err != nil {
		return false, err
	}
	text, _, err := s.Decode(nil, append(appendIndexes(nil, d), data...), 1<<20)
	libText, libErr := protojson.MarshalOptions{EmitDefaultValues: true, Resolver: types}.Marshal(m)
	var got, want map[string]any
	err = errors.Join(err, libErr, json.Unmarshal(text, &got), json.Unmarshal(libText, &want))
	if d.Index() > 0 && got["@type"] == string(d.FullName()) {
		delete(got, "@type")
	}
	if err != nil || !reflect.DeepEqual(got, want) {
		return false, fmt.Errorf("%x: %w\nours:    %s\nlibrary: %s", data, err, text, libText)
	}
	written, err := s.Encode(nil, text, string(d.FullName()))
	if err != nil {
		return false, fmt.Errorf("%s: %w", text, err)
	}
	back := dynamicpb.NewMessage(d)
	if err := (proto.UnmarshalOptions{Resolver: types}).Unmarshal(bytes.TrimPrefix(written, appendIndexes(nil, d)), back); err != nil {
		return false, err
	}
	// Unlike proto.Equal, the library's text tells 0 from -0, and looks into an Any.
	if backText, err := (protojson.MarshalOptions{EmitDefaultValues: true, Resolver: types}).Marshal(back); !bytes.Equal(backText, libText) {
		return false, fmt.Errorf("%s\nbecame %s: %w", libText, backText, err)
	}
	guessed, err := s.Encode(nil, text, "")
	if err != nil && !strings.Contains(err.Error(), howToName) {
		return false, fmt.Errorf("%s: the error does not say what to do: %w", text, err)
	}
	if err == nil && !bytes.Equal(guessed, written) {
		return false, fmt.Errorf("%s was written as another message: %x", text, guessed)
	}
	return err == nil, nil
}
