package runs

import (
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/crypto/blake2b"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/jsontype"
	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/unread"
)

// This file decides whether a step gets the same value in a replay. Journals store its digests, so
// what it computes can never change.

// An input is what a step is given: its bytes, and the values that they were made of.
type input struct {
	payload []byte
	values  []reflect.Value
}

func inputOf(payload []byte, values ...reflect.Value) input { return input{payload, values} }

// checksumDigits begin the text of an input. They spare a replay the fingerprint while the bytes are the same.
const checksumDigits = 8

// text returns entry.Input. A value with an encoding of its own may have a second digest in the middle.
func (in input) text() string {
	if in.values == nil {
		return ""
	}
	var p printer
	exact := p.digest(in.values)
	if !p.hasOwnObject {
		return in.checksum() + exact
	}
	return in.checksum() + in.canonical() + exact
}

// canonical is a fingerprint in which, also within an own encoding, the order of keys and zeros do not count.
func (in input) canonical() string { return (&printer{isCanonical: true}).digest(in.values) }

// startDigests returns journal.Asked, and Alike if an own encoding may write the same start in another way.
func startDigests(t *Type, start reflect.Value) (asked, alike string) {
	var p printer
	in := inputOf(nil, reflect.ValueOf(t.Name), start)
	asked = p.digest(in.values)
	if p.hasOwnObject {
		alike = in.canonical()
	}
	return asked, alike
}

// hasStart reports whether a run with these digests has had the start of the journal.
func (j *journal) hasStart(asked, alike string) bool {
	return asked == j.Asked || alike != "" && alike == j.Alike
}

func (in input) matches(text string) bool {
	if text == "" || in.values == nil {
		return text == in.text()
	}
	return strings.HasPrefix(text, in.checksum()) || strings.HasSuffix(text, fingerprint(in.values...)) ||
		strings.HasPrefix(text[min(checksumDigits, len(text)):], in.canonical())
}

func (in input) checksum() string {
	return hex.EncodeToString(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(in.payload)))
}

// digest returns as many bytes of a hash as size says, in hexadecimal.
func digest(text string, size int) string {
	hash, _ := blake2b.New(size, nil) // The size is valid.
	hash.Write([]byte(text))
	return hex.EncodeToString(hash.Sum(nil))
}

// fingerprint is a digest of values that can be encoded. The order of fields does not count, and neither
// do fields with the zero value. So a struct can get a new field while runs are under way.
func fingerprint(values ...reflect.Value) string { return new(printer).digest(values) }

// A printer writes the text of which a fingerprint is the digest.
type printer struct {
	isCanonical  bool
	hasOwnObject bool // A type with its own encoding has written an object.
}

func (p *printer) digest(values []reflect.Value) string {
	var text []byte
	for _, v := range values {
		text = append(p.appendValue(text, v), ';')
	}
	return digest(string(text), 8)
}

var protoType = reflect.TypeFor[proto.Message]()

func (p *printer) appendValue(b []byte, v reflect.Value) []byte {
	switch t, kind := v.Type(), v.Kind(); {
	case (kind == reflect.Pointer || kind == reflect.Interface) && v.IsNil():
		return append(b, "nil"...)
	case kind == reflect.Pointer && t.Implements(protoType) && isGenerated(t.Elem()):
		return appendMessage(b, v.Interface().(proto.Message).ProtoReflect())
	case kind == reflect.Pointer || kind == reflect.Interface:
		return p.appendValue(b, v.Elem())
	case t.PkgPath() != "" && jsontype.HasOwnEncoding(t) && v.CanInterface():
		copied := reflect.New(t) // MarshalJSON may have a pointer receiver.
		copied.Elem().Set(v)
		text, _ := json.Marshal(copied.Interface()) // It has been encoded before.
		p.hasOwnObject = p.hasOwnObject || slices.Contains(text, '{')
		if p.isCanonical {
			text = unread.Canonical(text)
		}
		return append(b, text...)
	case kind == reflect.Struct:
		return appendSorted(b, p.fieldsOf(nil, v))
	case kind == reflect.Map:
		var entries []string
		for key, value := range v.Seq2() {
			entries = append(entries, string(p.appendValue(append(p.appendValue(nil, key), ':'), value)))
		}
		return appendSorted(b, entries)
	case kind == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return hex.AppendEncode(append(b, 'x'), v.Bytes())
	case kind == reflect.Slice || kind == reflect.Array:
		b = append(b, '[')
		for i := range v.Len() {
			b = append(p.appendValue(b, v.Index(i)), ',')
		}
		return append(b, ']')
	}
	return appendScalar(b, v)
}

// isGenerated is false for a struct that only embeds a Protobuf message, and so travels as JSON.
func isGenerated(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && !slices.ContainsFunc(slices.Collect(t.Fields()), func(f reflect.StructField) bool { return f.Anonymous })
}

func appendScalar(b []byte, v reflect.Value) []byte {
	switch {
	case v.Kind() == reflect.String:
		return strconv.AppendQuoteToASCII(b, v.String())
	case v.Kind() == reflect.Bool:
		return strconv.AppendBool(b, v.Bool())
	case v.CanInt():
		return strconv.AppendInt(b, v.Int(), 10)
	case v.CanUint():
		return strconv.AppendUint(b, v.Uint(), 10)
	case v.CanFloat():
		return strconv.AppendFloat(b, v.Float(), 'f', -1, v.Type().Bits())
	}
	return b // JSON has no other values.
}

// fieldsOf appends the fields that JSON writes, by their names there.
func (p *printer) fieldsOf(fields []string, v reflect.Value) []string {
	for field, value := range v.Fields() {
		tag := field.Tag.Get("json")
		name, _, _ := strings.Cut(tag, ",")
		switch {
		case tag == "-" || !field.IsExported() && !field.Anonymous || value.IsZero():
		case name == "" && field.Anonymous && reflect.Indirect(value).Kind() == reflect.Struct:
			fields = p.fieldsOf(fields, reflect.Indirect(value))
		case name == "":
			fields = append(fields, field.Name+":"+string(p.appendValue(nil, value)))
		default:
			fields = append(fields, name+":"+string(p.appendValue(nil, value)))
		}
	}
	return fields
}

func appendSorted(b []byte, parts []string) []byte {
	slices.Sort(parts)
	return append(append(append(b, '{'), strings.Join(parts, ",")...), '}')
}

// appendMessage goes by the numbers of the fields, because Protobuf promises no order of their bytes.
func appendMessage(b []byte, m protoreflect.Message) []byte {
	var fields []string
	for field, value := range m.Range {
		fields = append(fields, string(appendProto(fmt.Appendf(nil, "%d:", field.Number()), value)))
	}
	return appendSorted(b, fields)
}

func appendProto(b []byte, v protoreflect.Value) []byte {
	switch value := v.Interface().(type) {
	case protoreflect.Message:
		return appendMessage(b, value)
	case protoreflect.List:
		b = append(b, '[')
		for i := range value.Len() {
			b = append(appendProto(b, value.Get(i)), ',')
		}
		return append(b, ']')
	case protoreflect.Map:
		var entries []string
		for key, entry := range value.Range {
			entries = append(entries, string(appendProto(append(appendProto(nil, key.Value()), ':'), entry)))
		}
		return appendSorted(b, entries)
	default:
		return new(printer).appendValue(b, reflect.ValueOf(value))
	}
}
