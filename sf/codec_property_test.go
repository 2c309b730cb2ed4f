package sf

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"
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
	case v.Kind() == reflect.Pointer && !v.IsNil():
		return spelled(v.Elem())
	case v.Kind() == reflect.Struct:
		return "{" + spelled(v.Field(0)) + " " + spelled(v.Field(1)) + "}"
	case v.Kind() != reflect.Slice && v.Kind() != reflect.Map:
		return fmt.Sprintf("%#v", v)
	}
	for key, part := range v.Seq2() {
		parts = append(parts, fmt.Sprint(key, ":", spelled(part)))
	}
	return "[" + strings.Join(parts, " ") + "]"
}

// States, maps, timers, steps and signals all have these codecs.
func TestAGeneratedValueComesBackEqualOrIsRefusedByName(t *testing.T) {
	named := regexp.MustCompile(`not UTF-8|JSON cannot carry|offset has seconds|year outside|turn into nil|give sf\.only\w+ the method`)
	codecOf := func(of reflect.Type) codec {
		_, c := stateCodec("t", of, "")
		return withoutStrayKeys(c, of)
	}
	kept, refused, protected := 0, 0, 0
	for seed := range uint64(3000) {
		value := randomValue(seed, rand.New(rand.NewPCG(seed, 1)), 3, "")
		stored, err := codecOf(value.Type()).encode(value)
		if err != nil {
			if refused++; !named.MatchString(err.Error()) {
				t.Errorf("seed %d: %s is refused with: %v", seed, spelled(value), err)
			}
			continue
		}
		kept++
		back := reflect.New(value.Type()).Elem()
		if err := codecOf(back.Type()).decode(stored, back); err != nil || spelled(back) != spelled(value) {
			t.Errorf("seed %d: %s comes back as %s, %v", seed, spelled(value), spelled(back), err)
		}
		renamed := reflect.New(randomValue(seed, rand.New(rand.NewPCG(seed, 1)), 3, "new_").Type()).Elem()
		if err := codecOf(renamed.Type()).decode(stored, renamed); err != nil && strings.Contains(err.Error(), "takes the stored key") {
			protected++
		} else if hasValue := regexp.MustCompile(`true|Zürich|128|0\.1|2001`); err != nil || hasValue.Match(stored) && spelled(renamed) != spelled(value) {
			t.Errorf("seed %d: with other tags, %s is read as %s, %v", seed, stored, spelled(renamed), err)
		}
	}
	if min(kept, refused, protected) < 300 {
		t.Errorf("%d values were kept, %d refused, and %d protected from other tags", kept, refused, protected)
	}
}
