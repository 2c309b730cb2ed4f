package sf

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/unread"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/plan"
)

// onlyRead and onlyWritten have half an encoding, which keeps some of their values.
type (
	onlyRead    int64
	onlyWritten int64
)

func (n *onlyRead) UnmarshalJSON(text []byte) error {
	units, err := strconv.ParseInt(string(text), 10, 64)
	*n = onlyRead(100 * units)
	return err
}

func (n onlyWritten) MarshalJSON() ([]byte, error) { return json.Marshal(int64(n) / 100) }

// leaves are the values of which the generated ones are made.
var leaves = [][]any{
	{"", "a<b", "Zürich", "\xff"}, {false, true}, {int8(0), int8(-128)}, {0, math.MinInt64}, {uint32(0), uint32(math.MaxUint32)},
	{0.0, 0.1, 1e300, math.NaN(), math.Inf(-1)}, {float32(0), float32(0.1)}, {time.Duration(0), -time.Nanosecond, time.Duration(math.MinInt64)},
	{time.Time{}, time.Unix(1e9, 1).UTC(), time.Unix(1e9, 0).In(time.FixedZone("", 5400)), time.Unix(1e9, 0).In(time.FixedZone("", 7)), time.Unix(1e12, 0).UTC()},
	{[]byte(nil), []byte{}, []byte{0, 255}}, {[]int(nil), []int{}}, {(*int)(nil), new(0)}, {[1]uint64{}, [1]uint64{math.MaxUint64}},
	{map[string]struct{}(nil), map[string]struct{}{"Zürich": {}}}, {json.Number("1.10"), json.Number("-9007199254740993")},
	{*big.NewInt(0), *new(big.Int).Lsh(big.NewInt(1), 100)}, {(*big.Rat)(nil), big.NewRat(1, 3)}, {netip.Addr{}, netip.MustParseAddr("fe80::1%eth0")},
	{sql.NullString{}, sql.NullString{Valid: true}}, {sql.Null[time.Duration]{}, sql.Null[time.Duration]{V: 128, Valid: true}},
	{onlyRead(0), onlyRead(1230)}, {onlyWritten(0), onlyWritten(1230)},
}

// randomValue gives the same type for the same shape. Tags begin with the prefix.
func randomValue(shape uint64, values *rand.Rand, depth int, prefix string) reflect.Value {
	r := rand.New(rand.NewPCG(shape, 0))
	kind, inner := r.IntN(6), r.Uint64()
	if depth == 0 || kind == 0 {
		of := leaves[r.IntN(len(leaves))]
		return reflect.ValueOf(of[values.IntN(len(of))])
	}
	part := randomValue(inner, values, depth-1, prefix)
	switch canBeNil := part.Kind() == reflect.Pointer || part.Kind() == reflect.Slice || part.Kind() == reflect.Map; {
	case kind == 1:
		return reflect.Append(reflect.Zero(reflect.SliceOf(part.Type())), part, randomValue(inner, values, depth-1, prefix))
	case kind == 2:
		key := reflect.ValueOf([]any{"k", -7}[r.IntN(2)])
		entries := reflect.MakeMap(reflect.MapOf(key.Type(), part.Type()))
		entries.SetMapIndex(key, part)
		return entries
	case kind == 3 && !canBeNil:
		return addressable(part).Addr()
	}
	other := randomValue(r.Uint64(), values, depth-1, prefix)
	v := reflect.New(reflect.StructOf([]reflect.StructField{
		{Name: "A", Type: part.Type(), Tag: reflect.StructTag(`json:"` + prefix + `a"`)},
		{Name: "B", Type: other.Type(), Tag: reflect.StructTag(`json:"` + prefix + `b,omitzero"`)},
	})).Elem()
	v.Field(0).Set(part)
	v.Field(1).Set(other)
	return v
}

// spelled shows all of a value, whatever its tags and its encodings are.
func spelled(v reflect.Value) string {
	var parts []string
	switch {
	case v.Type() == timeType:
		return v.Interface().(time.Time).Format("2006-01-02T15:04:05.999999999-07:00:00")
	case v.Type().PkgPath() == "math/big" || v.Type().PkgPath() == "net/netip":
		return fmt.Sprint(addressable(v).Addr().Interface())
	case v.Kind() == reflect.Pointer && !v.IsNil():
		return spelled(v.Elem())
	case v.Kind() == reflect.Struct && v.NumField() == 2:
		return "{" + spelled(v.Field(0)) + " " + spelled(v.Field(1)) + "}"
	case v.Kind() != reflect.Slice && v.Kind() != reflect.Map || v.IsNil():
		return fmt.Sprintf("%#v", v)
	}
	for key, part := range v.Seq2() {
		parts = append(parts, fmt.Sprint(key, ":", spelled(part)))
	}
	return "[" + strings.Join(parts, " ") + "]"
}

// ways give the writer and the reader of each place that keeps a value, after its checks at the start.
var ways = map[string]func(*function, reflect.Type) codec{
	"state": func(f *function, t reflect.Type) codec {
		return f.declareState(reflect.StructField{Name: "S", Tag: `state:"s"`}, t).codec
	},
	"timer": func(f *function, t reflect.Type) codec {
		f.checkJSON(t, ofMessage)
		decode := func(src []byte, into reflect.Value) error {
			return unread.UnmarshalWith(readJSON, src, into.Addr().Interface())
		}
		return codec{encode: ownJSONCodec(t).encode, decode: decode}
	},
	"signal": func(f *function, t reflect.Type) codec {
		f.checkJSON(t, ofMessage)
		return codec{encode: ownJSONCodec(t).encode, decode: host{newFunction()}.Message(t).Decode} // A generated type has no name.
	},
	"input of a step": func(f *function, t reflect.Type) codec {
		value := host{f}.Value(t, plan.StepInput)
		return codec{encode: value.Encode, decode: value.Decode}
	},
	"result of a step": func(f *function, t reflect.Type) codec {
		value := host{f}.Value(t, plan.StepResult)
		return codec{encode: value.Encode, decode: value.Decode}
	},
}

func newFunction() *function {
	f := &function{builder: &builder{}}
	f.Type, f.builder.Name = reflect.TypeFor[function](), "t"
	return f
}

// generated returns a struct, as a message must be.
func generated(seed uint64, prefix string) reflect.Value {
	part := randomValue(seed, rand.New(rand.NewPCG(seed, 1)), 3, prefix)
	v := reflect.New(reflect.StructOf([]reflect.StructField{{Name: "A", Type: part.Type(), Tag: `json:"a"`}, {Name: "B", Type: reflect.TypeFor[int](), Tag: `json:"b"`}})).Elem()
	v.Field(0).Set(part)
	return v
}

func TestAGeneratedValueComesBackEqualOrIsRefusedByName(t *testing.T) {
	for place, codecOf := range ways {
		tryGeneratedValues(t, place, codecOf)
	}
}

func tryGeneratedValues(t *testing.T, place string, codecOf func(*function, reflect.Type) codec) {
	named := regexp.MustCompile(`not UTF-8|JSON cannot carry|offset has seconds|year outside|turn into nil|give sf\.only\w+ the method|use the pointer`)
	hasValue := regexp.MustCompile(`true|Zürich|128|0\.1|2001`)
	kept, refused, protected := 0, 0, 0
	for seed := range uint64(1000) {
		f, value, renamed := newFunction(), generated(seed, ""), reflect.New(generated(seed, "new_").Type()).Elem()
		if place == "state" && seed%2 == 0 && !value.Field(0).IsZero() { // It need be no struct, and a nil one is absent.
			value, renamed = value.Field(0), renamed.Field(0)
		}
		c := codecOf(f, value.Type())
		stored, err := c.encode(value)
		if err != nil || len(f.builder.problems) > 0 {
			if refused++; !named.MatchString(fmt.Sprint(err, f.builder.problems)) {
				t.Errorf("%s, seed %d: %s is refused with: %v %v", place, seed, spelled(value), err, f.builder.problems)
			}
			continue
		}
		kept++
		back := reflect.New(value.Type()).Elem()
		if err := c.decode(stored, back); err != nil || spelled(back) != spelled(value) {
			t.Errorf("%s, seed %d: %s comes back as %s, %v", place, seed, spelled(value), spelled(back), err)
		}
		if place != "state" && place != "timer" { // Package runs checks the keys of a journal.
			continue
		}
		if err := codecOf(f, renamed.Type()).decode(stored, renamed); err != nil && strings.Contains(err.Error(), "takes the stored key") {
			protected++
		} else if err != nil || hasValue.Match(stored) && spelled(renamed) != spelled(value) {
			t.Errorf("%s, seed %d: with other tags, %s is read as %s, %v", place, seed, stored, spelled(renamed), err)
		}
	}
	if min(kept, refused) < 100 || protected < 100 && (place == "state" || place == "timer") {
		t.Errorf("%s: %d values were kept, %d refused, and %d protected from other tags", place, kept, refused, protected)
	}
}
