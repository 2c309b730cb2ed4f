package schemas

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
)

var errUndecided = errors.New("there are too many ways to write it with the unions of the schema: name their types, as in " +
	`{"com.example.Name": …}`)

// avroWriter writes JSON as a value.
type avroWriter struct {
	out    []byte
	depth  int
	steps  int  // that are left: each branch of a union is tried, and unions in unions multiply
	quoted bool // a number may stand in quotes
}

func (s *avroSchema) encode(dst, text []byte, _ string) ([]byte, error) {
	v, err := parseJSON(text)
	if err != nil {
		return dst, err
	}
	return writeAvro(dst, v, len(text), s.root)
}

func writeAvro(dst []byte, v any, size int, t *avroType) ([]byte, error) {
	w := avroWriter{out: dst, steps: 1<<16 + 20*size, quoted: true}
	if err := w.write(t, v); err != nil {
		return dst, err
	}
	return w.out, nil
}

func (w *avroWriter) write(t *avroType, v any) error {
	w.steps--
	if w.steps < 0 {
		return errUndecided
	}
	switch t.kind {
	case avroRecord, avroArray, avroMap, avroUnion:
		w.depth++
		defer func() { w.depth-- }()
		if w.depth > 2*maxDepth { // a union in each level
			w.steps = -1 // other branches are not tried
			return errDeep
		}
		return w.nested(t, v)
	case avroNull:
		if v != nil {
			return unfit(v, "null")
		}
		return nil
	case avroBoolean:
		b, is := v.(bool)
		if !is {
			return unfit(v, "a boolean")
		}
		w.out = append(w.out, 0)
		if b {
			w.out[len(w.out)-1] = 1
		}
		return nil
	case avroInt, avroLong, avroFloat, avroDouble:
		return w.number(t, v)
	case avroDate, avroTime, avroTimestamp, avroLocalTimestamp:
		return w.time(t, v)
	case avroDecimal:
		text, is := numberText(v, true)
		if !is {
			return unfit(v, "a decimal")
		}
		b, err := parseDecimal(text, t.precision, t.scale, t.size)
		if err != nil {
			return err
		}
		w.bytes(t, b)
		return nil
	}
	return w.text(t, v)
}

func (w *avroWriter) number(t *avroType, v any) error {
	text, is := numberText(v, w.quoted)
	if t.kind == avroInt || t.kind == avroLong {
		if !is {
			return unfit(v, "a whole number")
		}
		n, err := parseWhole(text, t.kind == avroLong)
		w.out = binary.AppendVarint(w.out, n)
		return err
	}
	bits := 64
	if t.kind == avroFloat {
		bits = 32
	}
	if name, isText := v.(string); isText && !is {
		text = name
		is = name == "NaN" || name == "Infinity" || name == "-Infinity"
	}
	if !is {
		return unfit(v, "a number")
	}
	f, err := parseFloat(text, bits)
	if bits == 32 {
		w.out = binary.LittleEndian.AppendUint32(w.out, math.Float32bits(float32(f)))
	} else {
		w.out = binary.LittleEndian.AppendUint64(w.out, math.Float64bits(f))
	}
	return err
}

// time takes a number, too: what the schema counts.
func (w *avroWriter) time(t *avroType, v any) error {
	text, isNumber := numberText(v, w.quoted)
	var n int64
	var err error
	if isNumber {
		n, err = parseWhole(text, t.wide)
	} else {
		s, is := v.(string)
		if !is {
			return unfit(v, "a time")
		}
		n, err = t.parseTime(s)
	}
	w.out = binary.AppendVarint(w.out, n)
	return err
}

func (w *avroWriter) text(t *avroType, v any) error {
	s, is := v.(string)
	if !is {
		return unfit(v, "a string")
	}
	b := []byte(s)
	var err error
	switch t.kind {
	case avroEnum:
		i := slices.Index(t.symbols, s)
		if i < 0 {
			return fmt.Errorf("%.40q is none of %s", s, some(t.symbols))
		}
		w.out = binary.AppendVarint(w.out, int64(i))
		return nil
	case avroBytes:
		b, err = base64.StdEncoding.DecodeString(s)
		if err != nil {
			return fmt.Errorf("%.40q is no base64", s)
		}
	case avroUUID:
		b, err = hex.DecodeString(strings.ReplaceAll(s, "-", ""))
		if err != nil {
			return fmt.Errorf("%.40q is no UUID", s)
		}
	}
	if t.size >= 0 && len(b) != t.size {
		return fmt.Errorf("%d bytes, the type has %d", len(b), t.size)
	}
	w.bytes(t, b)
	return nil
}

func (w *avroWriter) bytes(t *avroType, b []byte) {
	if t.size < 0 {
		w.out = binary.AppendVarint(w.out, int64(len(b)))
	}
	w.out = append(w.out, b...)
}

func (w *avroWriter) nested(t *avroType, v any) error {
	if t.kind == avroUnion {
		return w.union(t, v)
	}
	if items, is := v.([]any); is && t.kind == avroArray {
		w.count(len(items))
		for i, item := range items {
			if err := w.write(t.types[0], item); err != nil {
				return inField(fmt.Sprint(i), err)
			}
		}
		w.end(len(items))
		return nil
	}
	members, is := v.(map[string]any)
	switch {
	case t.kind == avroArray:
		return unfit(v, "an array")
	case !is:
		return unfit(v, "an object")
	case t.kind == avroRecord:
		return w.record(t, members)
	}
	w.count(len(members))
	for _, key := range slices.Sorted(maps.Keys(members)) {
		w.out = binary.AppendVarint(w.out, int64(len(key)))
		w.out = append(w.out, key...)
		if err := w.write(t.types[0], members[key]); err != nil {
			return inField(key, err)
		}
	}
	w.end(len(members))
	return nil
}

// count begins the items of an array or a map, which are one block; end ends them.
func (w *avroWriter) count(n int) { w.out = binary.AppendVarint(w.out, int64(n)) }

func (w *avroWriter) end(n int) {
	if n > 0 {
		w.out = append(w.out, 0)
	}
}

func (w *avroWriter) record(t *avroType, members map[string]any) error {
	found := 0
	for i := range t.fields {
		f := &t.fields[i]
		v, is := members[f.name]
		var err error
		if is {
			found++
			err = w.write(f.kind, v)
		} else {
			err = w.missing(f)
		}
		if err != nil {
			return inField(f.name, err)
		}
	}
	if found == len(members) {
		return nil
	}
	w.steps -= len(members) + len(t.fields)
	unknown := maps.Clone(members)
	for i := range t.fields {
		delete(unknown, t.fields[i].name)
	}
	return inField(slices.Min(slices.Collect(maps.Keys(unknown))), fmt.Errorf("%s has no such field", t.name))
}

// missing writes a field that the JSON does not have: its default, or null if it may be that.
func (w *avroWriter) missing(f *avroField) error {
	if f.standard != nil {
		b, err := f.standard()
		w.out = append(w.out, b...)
		w.steps -= len(b) / 16
		return err
	}
	if f.kind.kind == avroNull || f.kind.kind == avroUnion && slices.ContainsFunc(f.kind.types, isNull) {
		return w.write(f.kind, nil)
	}
	return errors.New("it is missing, and has no default")
}

func isNull(t *avroType) bool { return t.kind == avroNull }

// union writes the branch that an object names, or the first that fits. A number in quotes is text if there is a branch for text.
func (w *avroWriter) union(t *avroType, v any) error {
	if members, is := v.(map[string]any); is && len(members) == 1 {
		for i, branch := range t.types {
			inner, named := members[branch.branchName()]
			if named && w.branch(i, branch, inner) == nil {
				return nil
			}
		}
	}
	if n, is := v.(json.Number); is && len(t.types) > 1 && w.exact(t, n) {
		return nil
	}
	quoted := w.quoted
	defer func() { w.quoted = quoted }()
	w.quoted = false
	for {
		var failed error
		tried := 0
		for i, branch := range t.types {
			err := w.branch(i, branch, v)
			if err == nil || w.steps < 0 {
				return err
			}
			if branch.kind != avroNull || len(t.types) == 1 {
				failed = err
				tried++
			}
		}
		if w.quoted == quoted {
			if tried != 1 {
				failed = errors.New("it fits none of the types " + some(t.branchNames()))
			}
			return failed
		}
		w.quoted = quoted
	}
}

// exact writes a number as the first branch of a union that keeps all its digits, and reports whether there is one.
func (w *avroWriter) exact(t *avroType, n json.Number) bool {
	for i, branch := range t.types {
		if branch.kind != avroNull && !branch.rounds(string(n)) && w.branch(i, branch, n) == nil {
			return true
		}
	}
	return false
}

// rounds reports whether a floating-point type would change a long or a double.
func (t *avroType) rounds(number string) bool {
	if t.kind != avroFloat && t.kind != avroDouble {
		return false
	}
	bits := 64
	if t.kind == avroFloat {
		bits = 32
	}
	kept, _ := strconv.ParseFloat(number, bits) // what is too large does not fit anyway
	text := strconv.FormatFloat(kept, 'f', -1, bits)
	if _, err := strconv.ParseInt(number, 10, 64); err == nil {
		return text != number
	}
	given, _ := strconv.ParseFloat(number, 64)
	return text != strconv.FormatFloat(given, 'f', -1, 64)
}

// branch leaves the output as it was if the value does not fit.
func (w *avroWriter) branch(i int, t *avroType, v any) error {
	start := len(w.out)
	w.out = binary.AppendVarint(w.out, int64(i))
	err := w.write(t, v)
	if err != nil {
		w.out = w.out[:start]
	}
	return err
}

func (t *avroType) branchNames() []string {
	var names []string
	for _, branch := range t.types {
		names = append(names, branch.branchName())
	}
	return names
}

// branchName is what Avro calls a type in a union: its full name, or that of the plain type.
func (t *avroType) branchName() string {
	if t.name != "" {
		return t.name
	}
	switch t.kind {
	case avroDate, avroTime, avroTimestamp, avroLocalTimestamp:
		if t.wide {
			return "long"
		}
		return "int"
	case avroDecimal, avroBytes:
		return "bytes"
	}
	for name, kind := range avroKinds {
		if kind == t.kind && name != "error" {
			return name
		}
	}
	return ""
}

// some lists names for an error.
func some(names []string) string {
	if len(names) > 10 {
		return strings.Join(names[:10], ", ") + ", …"
	}
	return strings.Join(names, ", ")
}

// unfit says what JSON is and what it should be.
func unfit(v any, want string) error {
	is := "an object"
	switch v := v.(type) {
	case nil:
		is = "null"
	case []any:
		is = "an array"
	case string:
		is = fmt.Sprintf("%.40q", v)
	case json.Number, bool:
		is = fmt.Sprintf("%.40v", v)
	}
	return fmt.Errorf("%s is not %s", is, want)
}
