package lenient

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/plainjson"
	"github.com/statefun-kafka/statefun-kafka/test/harness/seed"
)

// This file compares package plainjson with the two general ways for which it stands in.

type (
	namedText  string
	neverEmpty int
	upperText  string
	withHidden struct {
		Shown  int `json:"shown"`
		Left   int `json:"-"`
		hidden int
	}
	withEmbedded struct{ withHidden }
	withItself   struct{ Next *withItself }
)

func (neverEmpty) IsZero() bool                  { return false }
func (u upperText) MarshalText() ([]byte, error) { return []byte(strings.ToUpper(string(u))), nil }

func randomType(r *rand.Rand, depth int) reflect.Type {
	switch choice := r.IntN(2 + 4*min(depth, 1)); {
	case r.IntN(40) == 0:
		return reflect.TypeOf(pick[any](r, upperText(""), json.Number(""), []byte{}, map[string]int{}, [1]int{}, withEmbedded{}, withItself{}, json.RawMessage{}))
	case choice < 2:
		return reflect.TypeOf(pick[any](r, false, 0, int8(0), int16(0), int32(0), int64(0), uint(0), uint8(0), uint16(0), uint32(0), uint64(0), uintptr(0),
			float32(0), 0.0, 0.0, "", "", "", namedText(""), neverEmpty(0), time.Time{}, time.Duration(0), withHidden{hidden: 0}))
	case choice == 2:
		return pick(r, reflect.SliceOf, reflect.PointerTo)(randomType(r, depth-1))
	}
	var fields []reflect.StructField
	for i := range r.IntN(5) {
		key := pick(r, "", "", "a", "A", "b", "c", "_a", "_", "a_b", "aB", "F0", "payload", "@type", "array", "int", unavailableColumns, "-", "<", "ä")
		option := pick(r, "", "", "", "", "", "", ",omitempty", ",omitempty", ",omitzero", ",omitzero", ",omitempty,omitzero", ",", ",string")
		fields = append(fields, reflect.StructField{Name: fmt.Sprint("F", i), Type: randomType(r, depth-1), Tag: reflect.StructTag(`json:"` + key + option + `"`)})
	}
	return reflect.StructOf(fields)
}

func fillRandomly(r *rand.Rand, v reflect.Value) {
	switch {
	case !v.CanSet() || r.IntN(6) == 0 || v.Type() == reflect.TypeFor[withItself]():
	case v.Type() == timeType:
		zone := pick(r, time.UTC, time.UTC, time.Local, time.FixedZone("", -5400), time.FixedZone("LMT", 3208), time.FixedZone("", 25*3600))
		v.Set(reflect.ValueOf(pick(r, time.Time{}, time.Unix(r.Int64N(1<<33), 0), time.Unix(r.Int64N(1<<38), r.Int64N(1e9))).In(zone)))
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.CanInt():
		v.SetInt(pick(r, int64(r.Uint64())>>r.IntN(64), 1<<(v.Type().Bits()-1), 1<<(v.Type().Bits()-1)-1))
	case v.CanUint():
		v.SetUint(pick(r, r.Uint64(), math.MaxUint64) >> r.IntN(64))
	case v.CanFloat():
		v.SetFloat(pick(r, r.NormFloat64(), math.Ldexp(r.NormFloat64(), r.IntN(120)-40), float64(r.Int64()>>r.IntN(64)),
			pick(r, math.NaN(), math.Inf(-1), math.Copysign(0, -1), 1e-5, 1e-6, 1e20, 1e21)))
	case v.Kind() == reflect.String:
		v.SetString(pick(r, "", "tea", "12", "null", "grün", "a b") + pick(r, "", "", "", "", string([]byte{byte(r.Uint32())}), "😀", "\u2028", "\ufffd"))
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fillRandomly(r, v.Elem())
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), r.IntN(4), 4))
		for _, item := range v.Seq2() {
			fillRandomly(r, item)
		}
	case v.Kind() == reflect.Struct:
		for _, field := range v.Fields() {
			fillRandomly(r, field)
		}
	}
}

var (
	scalarToken = regexp.MustCompile(`"[^"]*"|[-\w.+]+`)
	otherTokens = strings.Fields(`null true false 0 -0 -0.0 00 01 - -- 1. .5 1.0 1e2 1E+2 +1 127 128 -128 -129 255 256 32768 65536 2147483648 4294967296
		16777217 9007199254740993 9223372036854775807 9223372036854775808 -9223372036854775808 -9223372036854775809 18446744073709551616
		99999999999999999999 0.1000000000000000055511151231257827 NaN "" "1" "a" "A" "b" "F0" "F1" "\u0061" "\ud800" "2026-02-01" "2026-02-01T04:15:00"
		"2026-02-01T4:15:00,5+24:00" [] [null] {} {"int":1} {"array":[]} [1,] , : " \ { } [ ]`)
)

// damage makes of JSON what other programs write, or what is no JSON.
func damage(r *rand.Rand, text []byte) []byte {
	from := r.IntN(len(text) + 1)
	to, other := min(len(text), from+r.IntN(3)), pick(r, otherTokens...)
	switch tokens := scalarToken.FindAllIndex(text, -1); {
	case r.IntN(2) == 0 && len(tokens) > 0:
		token := pick(r, tokens...)
		from, to = token[0], token[1]
	case r.IntN(2) == 0:
		to, other = from, pick(r, " ", "\n\t", "\r", "\x00", "\v", "\xff", "\ufeff")
	case r.IntN(2) == 0:
		var members map[string]json.RawMessage
		if json.Unmarshal(text, &members) != nil || len(members) == 0 {
			return text[:from]
		}
		delete(members, pick(r, "a", "b", "c", "F0", "F1", "F2"))
		sorted, _ := json.MarshalIndent(members, "", " ")
		return sorted
	case r.IntN(2) == 0 && len(text) > 2: // Each member or item comes twice.
		return fmt.Appendf(nil, "%s,%s", text[:len(text)-1], text[1:])
	}
	return fmt.Appendf(nil, "%s%s%s", text[:from], other, text[to:])
}

// checkRead reports whether the text was taken.
func checkRead(t *testing.T, typ reflect.Type, text []byte) bool {
	got, src := reflect.New(typ), bytes.Clone(text)
	if !plainjson.Of(typ).Read(src, got.UnsafePointer()) {
		return false
	}
	clear(src) // The value must not refer to it.
	var log strings.Builder
	strict := Reader{NeedsFields: true, MarksNoZone: true, Logger: slog.New(slog.NewTextHandler(&log, nil))}
	for name, read := range map[string]func(any) bool{
		"encoding/json": func(into any) bool { return json.Unmarshal(text, into) == nil },
		"lenient":       func(into any) bool { return Unmarshal(text, into) == nil },
		"strict":        func(into any) bool { return strict.Unmarshal(text, into) == nil && log.Len() == 0 },
	} {
		want := reflect.New(typ)
		ok := read(want.Interface())
		plainjson.DropLocalZones(text, want.Interface())
		gotText, _ := json.Marshal(got.Interface()) // It tells -0 from 0.
		wantText, _ := json.Marshal(want.Interface())
		if !ok || !reflect.DeepEqual(got.Interface(), want.Interface()) || !bytes.Equal(gotText, wantText) {
			t.Fatalf("%s as %s gives %#v, and with %s %#v, %v", text, typ, got.Elem(), name, want.Elem(), ok)
		}
	}
	return true
}

// checkDamaged returns how many of the damaged texts were taken.
func checkDamaged(t *testing.T, r *rand.Rand, typ reflect.Type, text []byte) (taken int) {
	for range 8 {
		if checkRead(t, typ, damage(r, text)) {
			taken++
		}
	}
	return taken
}

func TestPlainJSONHasTheResultsOfTheGeneralWays(t *testing.T) {
	r := seed.Random(t)
	var written, read, readDamaged int
	for range 3000 {
		typ := randomType(r, 3)
		for range 4 {
			value := reflect.New(typ)
			fillRandomly(r, value.Elem())
			want, err := json.Marshal(value.Interface())
			got, ok := plainjson.Of(typ).Append([]byte("before"), value.UnsafePointer())
			if ok && (err != nil || string(got) != "before"+string(want) || bytes.Contains(want, []byte(`\ufffd`))) {
				t.Fatalf("%#v is written as %s, and by encoding/json as %s, %v", value.Elem(), got, want, err)
			}
			if ok {
				written++
			}
			if checkRead(t, typ, want) {
				read++
			}
			readDamaged += checkDamaged(t, r, typ, want)
		}
	}
	if min(written, read, readDamaged) < 4000 {
		t.Errorf("too little is plain to show anything: %d values written, %d read, and %d read after damage", written, read, readDamaged)
	}
}
