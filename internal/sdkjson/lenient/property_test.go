package lenient

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/harness/seed"
)

// A maker makes a random value of its type, with its JSON as some other producer might spell it.
type maker struct {
	typ  reflect.Type
	make func() (value any, text string)
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func scalarMaker[T any](r *rand.Rand, random func() T, formats ...string) maker {
	return maker{reflect.TypeFor[T](), func() (any, string) {
		value := random()
		text, _ := json.Marshal(value)
		return value, fmt.Sprintf(pick(r, append(formats, "%s")...), text)
	}}
}

func randomMaker(r *rand.Rand, depth int) maker {
	whole := []string{`"%s"`, "%s.0", `"%s.00"`, "%se0", " %s.0E+0 "}
	switch choice := r.IntN(4 + 2*depth); {
	case choice < 4:
		return pick(r,
			scalarMaker(r, func() int64 { return int64(r.Uint64()) >> r.IntN(64) }, whole...),
			scalarMaker(r, func() uint64 { return r.Uint64() >> r.IntN(64) }, whole...),
			scalarMaker(r, func() int8 { return int8(r.Uint32()) }, whole...),
			scalarMaker(r, func() float64 { return math.Ldexp(r.NormFloat64(), r.IntN(200)-100) }, `"%s"`),
			scalarMaker(r, func() float32 { return float32(math.Ldexp(r.NormFloat64(), r.IntN(200)-100)) }, `"%s"`),
			scalarMaker(r, func() bool { return r.IntN(2) == 0 }),
			scalarMaker(r, func() string {
				return pick(r, "", "12", `\`, `"}`, "<ü>\n") + pick(r, "", "NaN", "😀\u2028", "/\b\f\r\t\x00")
			}),
			scalarMaker(r, func() []byte { return fmt.Append([]byte{0xff}, r.Uint32()) }),
			scalarMaker(r, func() time.Time { return time.Unix(r.Int64N(1<<33), r.Int64N(1e9)).UTC() }))
	case choice%2 == 0:
		return structMaker(r, depth-1)
	}
	item := randomMaker(r, depth-1)
	typ := pick(r, reflect.SliceOf(item.typ), reflect.MapOf(reflect.TypeFor[string](), item.typ), reflect.PointerTo(item.typ))
	return maker{typ, func() (any, string) {
		value, text := item.make()
		v := reflect.ValueOf(value)
		switch typ.Kind() {
		case reflect.Slice:
			return reflect.Append(reflect.Zero(typ), v, v).Interface(), "[" + text + ", " + text + "]"
		case reflect.Map:
			m := reflect.MakeMap(typ)
			m.SetMapIndex(reflect.ValueOf("a_Key"), v)
			return m.Interface(), `{"a_Key":` + text + "}"
		}
		p := reflect.New(item.typ)
		p.Elem().Set(v)
		return p.Interface(), text
	}}
}

func structMaker(r *rand.Rand, depth int) maker {
	var fields []reflect.StructField
	var makers []maker
	spell := func(i int) string {
		return fmt.Sprintf(pick(r, "line_no_%d", "lineNo%d", "LineNo%d", "line-no-%d", "LINE_NO_%d"), i)
	}
	for i := range pick(r, 0, 1, 2, 3, 4, 14) {
		makers = append(makers, randomMaker(r, depth))
		fields = append(fields, reflect.StructField{Name: fmt.Sprint("LineNo", i), Type: makers[i].typ, Tag: reflect.StructTag(pick(r, "", `json:"`+spell(i)+`"`))})
	}
	typ := reflect.StructOf(fields)
	return maker{typ, func() (any, string) {
		v, members := reflect.New(typ).Elem(), []string{`"unknown" : [{"a":"]\""},1e999]`}
		for _, i := range r.Perm(len(fields)) {
			value, text := makers[i].make()
			v.Field(i).Set(reflect.ValueOf(value))
			members = append(members, fmt.Sprintf("%q:%s", spell(i), text))
		}
		return v.Interface(), "{" + strings.Join(members, ",") + "}"
	}}
}

func TestAValueArrivesInEverySpelling(t *testing.T) {
	r := seed.Random(t)
	for range 2000 {
		m := randomMaker(r, 2)
		want, foreign := m.make()
		own, _ := json.Marshal(want)
		for _, text := range []string{foreign, string(own)} {
			got := reflect.New(m.typ)
			if fault := Unmarshal([]byte(text), got.Interface()); fault != nil {
				t.Fatalf("%s as %s: %s: %v", text, m.typ, fault.Path(), fault.Err)
			}
			if !reflect.DeepEqual(got.Elem().Interface(), want) {
				t.Fatalf("%s gives %#v", text, got.Elem())
			}
		}
	}
}

// The scanner trusts the check of the syntax, and each value without a rule must be read as encoding/json reads it.
func TestDamagedJSONIsReadAsByEncodingJSON(t *testing.T) {
	r := seed.Random(t)
	for range 30_000 {
		text := pick(r, sinks...)
		from := r.IntN(len(text))
		text = text[:from] + pick(r, "", "\n", `"`, `\`, ",", ":", "{", "}", "[", "]", "0", ".", "e", "null", "{}", "[]", `""`, "true") +
			text[min(len(text), from+r.IntN(8)):]
		var got, want sink
		fault, err := Unmarshal([]byte(text), &got), json.Unmarshal([]byte(text), &want)
		switch {
		case !json.Valid([]byte(text)) && fault == nil:
			t.Fatalf("%s is no JSON, and is read", text)
		case err == nil && fault != nil && !errors.Is(fault.Err, errNotUTF8):
			t.Fatalf("%s: %s: %v", text, fault.Path(), fault.Err)
		case err == nil && fault == nil && !reflect.DeepEqual(got, want):
			t.Fatalf("%s gives %+v, not %+v", text, got, want)
		}
	}
}
