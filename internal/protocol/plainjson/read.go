package plainjson

import (
	"math"
	"reflect"
	"strconv"
	"time"
	"unicode/utf8"
	"unsafe"
)

// Read reads JSON into the zero value at p, which must be of this type. It neither changes nor keeps
// src. If it declines, it may have filled a part of the value.
//
// It takes an object only if each key is exactly that of a field, and comes once. Only pointers and
// fields with omitempty or omitzero may be missing, and only pointers and slices may be null. It
// declines a text with an escape, and a number that is not spelled as its type is written.
func (t *Type) Read(src []byte, p unsafe.Pointer) (ok bool) {
	r := reader{text: unsafe.String(unsafe.SliceData(src), len(src))}
	if t == nil || !r.value(t, p) {
		return false
	}
	r.skipSpace()
	return r.at == len(src)
}

// A reader moves through JSON. After a method has declined, the position has no meaning.
type reader struct {
	text string // a view of the caller's bytes, so no part of it may be stored
	at   int
}

func (r *reader) skipSpace() {
	for ; r.at < len(r.text); r.at++ {
		if c := r.text[r.at]; c > ' ' || c != ' ' && c != '\n' && c != '\t' && c != '\r' {
			return
		}
	}
}

// take passes a token, if it comes next.
func (r *reader) take(token string) bool {
	end := r.at + len(token)
	if end > len(r.text) || r.text[r.at:end] != token {
		return false
	}
	r.at = end
	return true
}

// takeMark passes space, and then a character if it comes next.
func (r *reader) takeMark(mark byte) bool {
	r.skipSpace()
	if r.at == len(r.text) || r.text[r.at] != mark {
		return false
	}
	r.at++
	return true
}

func (r *reader) value(t *Type, p unsafe.Pointer) bool {
	r.skipSpace()
	switch t.kind {
	case reflect.Bool:
		*(*bool)(p) = r.take("true")
		return *(*bool)(p) || r.take("false")
	case reflect.Float32, reflect.Float64:
		return r.float(t, p)
	case reflect.String:
		text, ok := r.quoted()
		*(*string)(p) = string(text)
		return ok
	case timeKind:
		text, ok := r.quoted()
		ok = ok && (*time.Time)(p).UnmarshalText(text) == nil
		DropLocalZone((*time.Time)(p))
		return ok
	case reflect.Struct:
		return r.object(t, p)
	case reflect.Slice:
		return r.take("null") || r.array(t, (*slice)(p))
	case reflect.Pointer:
		if r.take("null") {
			return true
		}
		target := reflect.New(t.item.of).UnsafePointer()
		*(*unsafe.Pointer)(p) = target
		return r.value(t.item, target)
	}
	return r.integer(t, p)
}

// quoted returns a view of a text that has no escapes.
func (r *reader) quoted() (text []byte, ok bool) {
	if !r.takeMark('"') {
		return nil, false
	}
	rest, allBits := r.text[r.at:], byte(0)
	for i := range len(rest) {
		c := rest[i]
		if c == '"' {
			r.at += i + 1
			return unsafe.Slice(unsafe.StringData(rest), i), allBits < utf8.RuneSelf || utf8.ValidString(rest[:i])
		}
		if c < ' ' || c == '\\' {
			break
		}
		allBits |= c
	}
	return nil, false
}

// digits passes decimal digits. The number is right if there are at most mostDigits.
func (r *reader) digits() (number uint64, count int) {
	rest := r.text[r.at:]
	for ; count < len(rest) && rest[count]-'0' <= 9; count++ {
		number = 10*number + uint64(rest[count]-'0')
	}
	r.at += count
	return number, count
}

// mostDigits always fit into a uint64, and are enough for each int64.
const mostDigits = 19

// whole is digits for the beginning of a number, where JSON allows no leading zero.
func (r *reader) whole() (number uint64, ok bool) {
	number, count := r.digits()
	return number, count == 1 || count > 1 && count <= mostDigits && r.text[r.at-count] != '0'
}

// integer leaves a fraction or an exponent to its caller, which takes it for no token.
func (r *reader) integer(t *Type, p unsafe.Pointer) bool {
	isNegative := r.takeMark('-')
	number, ok := r.whole()
	largest := uint64(math.MaxUint64) >> (64 - 8*t.size)
	switch isSigned := t.kind <= reflect.Int64; {
	case !ok, isNegative && (!isSigned || number == 0 || number-1 > largest/2):
		return false
	case isNegative:
		number = -number
	case number > largest, isSigned && number > largest/2:
		return false
	}
	switch t.size {
	case 1:
		*(*uint8)(p) = uint8(number)
	case 2:
		*(*uint16)(p) = uint16(number)
	case 4:
		*(*uint32)(p) = uint32(number)
	default:
		*(*uint64)(p) = number
	}
	return true
}

// float declines an integer that the type might round, because such a message is invalid.
func (r *reader) float(t *Type, p unsafe.Pointer) bool {
	const exactInFloat32, exactInFloat64 = 1 << 24, 1 << 53
	start := r.at
	r.takeMark('-')
	number, ok := r.whole()
	if r.take(".") {
		_, count := r.digits()
		ok = ok && count > 0
	} else {
		ok = ok && (number <= exactInFloat32 || number <= exactInFloat64 && t.kind == reflect.Float64)
	}
	f, err := strconv.ParseFloat(r.text[start:r.at], 8*int(t.size))
	if t.kind == reflect.Float32 {
		*(*float32)(p) = float32(f)
	} else {
		*(*float64)(p) = f
	}
	return ok && err == nil
}

func (r *reader) object(t *Type, p unsafe.Pointer) bool {
	if !r.takeMark('{') {
		return false
	}
	if r.takeMark('}') {
		return t.required == 0
	}
	var seen uint64
	for next := 0; ; {
		i := r.key(t.fields, next)
		if i < 0 || seen&(1<<i) != 0 || !r.value(t.fields[i].Type, t.fields[i].in(p)) {
			return false
		}
		seen, next = seen|1<<i, i+1
		if !r.takeMark(',') {
			return r.takeMark('}') && seen&t.required == t.required
		}
	}
}

// key passes a key, and returns the index of its field, or -1. It tries the fields from next on,
// because keys usually come in their order.
func (r *reader) key(fields []field, next int) int {
	r.skipSpace()
	for range fields {
		if next == len(fields) {
			next = 0
		}
		if r.take(fields[next].key) {
			return next
		}
		next++
	}
	return -1
}

// array lets the slice grow as encoding/json does, so that it has the same capacity.
func (r *reader) array(t *Type, into *slice) bool {
	if !r.takeMark('[') {
		return false
	}
	if r.takeMark(']') {
		into.first = reflect.MakeSlice(t.of, 0, 0).UnsafePointer()
		return true
	}
	variable := reflect.New(t.of)
	for s := (*slice)(variable.UnsafePointer()); ; {
		if s.len == s.cap {
			variable.Elem().Grow(1)
		}
		if !r.value(t.item, unsafe.Add(s.first, uintptr(s.len)*t.item.size)) {
			return false
		}
		s.len++
		if !r.takeMark(',') {
			*into = *s
			return r.takeMark(']')
		}
	}
}
