package schemas

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/avro"

	"github.com/statefun-kafka/statefun-kafka/test/harness/seed"
)

// A drawnType is a random schema, with a way to write random values of it that shares no code with our writer.
type drawnType struct {
	branch, schema string
	standard       string // a default, if it is easy to give one
	value          func(dst []byte) []byte
}

// avroDrawer draws from few names and values, so that branches often look alike.
type avroDrawer struct {
	*rand.Rand
	named  int
	widths bool // a union has int and long, or float and double
}

func oneOf[T any](r *rand.Rand, among ...T) T { return among[r.IntN(len(among))] }

func appendSized(dst []byte, text string) []byte {
	return append(binary.AppendVarint(dst, int64(len(text))), text...)
}

func (d *avroDrawer) name() string {
	d.named++
	return fmt.Sprintf("n.T%d", d.named)
}

func (d *avroDrawer) text() string {
	return oneOf(d.Rand, "", "A", "B", "a", "b", "5", "0.05", "NaN", "AAAA", "aGk=", "1970-01-01", "00:00:00.000", "1970-01-01T00:00:00.000Z",
		"é\"\n😀", "null", "int", "string", "map", "n.T1", "n.T2", "T2", "@type", "00000000-0000-0000-0000-000000000000")
}

func (d *avroDrawer) whole(under, logical string) drawnType {
	return drawnType{under, fmt.Sprintf(`{"type":%q,"logicalType":%q}`, under, logical), "1", func(dst []byte) []byte {
		n := oneOf(d.Rand, 0, 5, -1, 86_400_000, math.MinInt64, math.MaxInt64, 253402300800_000, -62135596800_001, d.Int64()>>d.IntN(63))
		if logical == "time-micros" {
			n %= 1 << 50 // the library reads no more
		}
		if under == "int" {
			n = int64(int32(n))
		}
		return binary.AppendVarint(dst, n)
	}}
}

func (d *avroDrawer) floating(name string) drawnType {
	return drawnType{name, `"` + name + `"`, "1.5", func(dst []byte) []byte {
		f := oneOf(d.Rand, 0, 5, 0.1, math.Copysign(0, -1), math.Inf(-1), math.NaN(), 1<<62, 1e20, 1e30, 5e-324, d.NormFloat64())
		if name == "float" {
			return binary.LittleEndian.AppendUint32(dst, math.Float32bits(float32(f)))
		}
		if math.IsNaN(f) {
			return binary.LittleEndian.AppendUint64(dst, 0x7ff8<<48) // as Java and Python write it
		}
		return binary.LittleEndian.AppendUint64(dst, math.Float64bits(f))
	}}
}

func (d *avroDrawer) fixed(size int, logical string) drawnType {
	name := d.name()
	return drawnType{name, fmt.Sprintf(`{"type":"fixed","name":%q,"size":%d%s}`, name, size, logical), "", func(dst []byte) []byte {
		return append(dst, big.NewInt(oneOf[int64](d.Rand, 0, 5, 0x6869)).FillBytes(make([]byte, size))...)
	}}
}

func (d *avroDrawer) simple() drawnType {
	sized := func(values ...string) func([]byte) []byte {
		return func(dst []byte) []byte { return appendSized(dst, oneOf(d.Rand, values...)) }
	}
	switch d.IntN(12) {
	case 0:
		return drawnType{"null", `"null"`, "null", func(dst []byte) []byte { return dst }}
	case 1:
		return drawnType{"boolean", `"boolean"`, "true", func(dst []byte) []byte { return append(dst, byte(d.IntN(2))) }}
	case 2:
		return d.whole("int", oneOf(d.Rand, "none", "none", "date", "time-millis"))
	case 3:
		return d.whole("long", "none")
	case 4:
		return d.whole("long", oneOf(d.Rand, "time-micros", "timestamp-millis", "timestamp-micros", "timestamp-nanos", "local-timestamp-nanos"))
	case 5:
		return d.floating(oneOf(d.Rand, "float", "double"))
	case 6:
		return drawnType{"bytes", `"bytes"`, `"ÿ"`, sized("", "hi", "\x00\x00\x00", "\xd7\x6d\xf8")}
	case 7:
		schema := fmt.Sprintf(`{"type":"bytes","logicalType":"decimal","precision":30,"scale":%d}`, oneOf(d.Rand, 0, 2, 30))
		return drawnType{"bytes", schema, "", sized("\x00", "\x05", "\x80", "\x04\xd2", "\x80"+strings.Repeat("\x00", 10))}
	case 8:
		return oneOf(d.Rand, d.fixed(2, ""), d.fixed(16, `,"logicalType":"uuid"`), d.fixed(12, `,"logicalType":"duration"`),
			d.fixed(9, `,"logicalType":"decimal","precision":20,"scale":2`))
	case 9:
		name := d.name()
		schema := fmt.Sprintf(`{"type":"enum","name":%q,"symbols":["A",%q]}`, name, oneOf(d.Rand, "B", "NaN", "AAAA"))
		return drawnType{name, schema, `"A"`, func(dst []byte) []byte { return append(dst, 2*byte(d.IntN(2))) }}
	}
	return drawnType{"string", `"string"`, `"x"`, func(dst []byte) []byte { return appendSized(dst, d.text()) }}
}

func (d *avroDrawer) any(depth int) drawnType {
	if depth > 0 && d.IntN(2) == 0 {
		return d.union(depth)
	}
	return d.branch(depth)
}

func (d *avroDrawer) branch(depth int) drawnType {
	switch n := d.IntN(8); {
	case depth == 0 || n < 3:
		return d.simple()
	case n < 6:
		return d.record(depth)
	}
	kind := oneOf(d.Rand, [2]string{"array", "items"}, [2]string{"map", "values"}, [2]string{"map", "values"})
	item := d.any(depth - 1)
	return drawnType{kind[0], fmt.Sprintf(`{"type":%q,%q:%s}`, kind[0], kind[1], item.schema), "", func(dst []byte) []byte {
		keys := slices.Compact([]string{oneOf(d.Rand, "a", "@type", d.text()), d.text()}[:d.IntN(3)])
		if len(keys) > 0 {
			dst = binary.AppendVarint(dst, int64(len(keys)))
		}
		for _, key := range keys {
			if kind[0] == "map" {
				dst = appendSized(dst, key)
			}
			dst = item.value(dst)
		}
		return append(dst, 0)
	}}
}

func (d *avroDrawer) record(depth int) drawnType {
	name := d.name()
	var types []drawnType
	var fields []string
	for _, field := range oneOf(d.Rand, nil, []string{"a"}, []string{"a"}, []string{"a", "b"}, []string{"b", "a"}, []string{"string"}, []string{"@type"}) {
		t := d.any(d.IntN(depth))
		if t.standard != "" && d.IntN(2) == 0 {
			t.schema += `,"default":` + t.standard
		}
		types, fields = append(types, t), append(fields, field+":"+t.schema)
	}
	return drawnType{name, avroRecordOf(name, fields...), "", func(dst []byte) []byte {
		for _, t := range types {
			dst = t.value(dst)
		}
		return dst
	}}
}

func (d *avroDrawer) union(depth int) drawnType {
	var types []drawnType
	var schemas []string
	has := map[string]bool{}
	for range 1 + d.IntN(5) {
		if t := d.branch(depth); !has[t.branch] {
			has[t.branch], has[t.schema], types, schemas = true, true, append(types, t), append(schemas, t.schema)
		}
	}
	d.widths = d.widths || has["float"] && has["double"] || has[d.whole("int", "none").schema] && has[d.whole("long", "none").schema]
	return drawnType{"", unionOf(schemas...), types[0].standard, func(dst []byte) []byte {
		i := d.IntN(len(types))
		return types[i].value(binary.AppendVarint(dst, int64(i)))
	}}
}

// TestAvroRandomValuesComeBack passes on values that the library takes for right. They must keep their bytes, and have no mark that
// they could do without.
func TestAvroRandomValuesComeBack(t *testing.T) {
	random, marked := seed.Random(t), 0
	for range 2000 {
		d := &avroDrawer{Rand: random}
		drawn := d.union(3)
		s, library := parsed(t, Avro, drawn.schema), avro.MustParse(drawn.schema, avro.WithLaxNames(nil))
		always := s.WithUnionNames(NamesAlways)
		for range 20 {
			value := drawn.value(nil)
			if left, err := library.Decode(value, new(any)); err != nil || len(left) > 0 {
				t.Fatalf("the library does not take %x for %s: %v", value, drawn.schema, err)
			}
			text, _, err := s.Decode(nil, value, 1<<20)
			if err != nil || !json.Valid(text) {
				t.Fatalf("%x of %s is read as %s: %v", value, drawn.schema, text, err)
			}
			back, err := s.Encode(nil, text, "")
			second, _, _ := s.Decode(nil, back, 1<<20)
			if err != nil || !bytes.Equal(second, text) || !d.widths && !bytes.Equal(back, value) {
				t.Fatalf("%s\n%x is read as %s\n%x is written, which is %s: %v", drawn.schema, value, text, back, second, err)
			}
			named, _, _ := always.Decode(nil, value, 1<<20)
			if back, err := always.Encode(nil, named, ""); err != nil || !bytes.Equal(back, value) {
				t.Fatalf("%s\n%x is read as %s with all names, and written as %x: %v", drawn.schema, value, named, back, err)
			}
			bare, _, _ := s.WithUnionNames(NamesNever).Decode(nil, value, 1<<20)
			if marks(text) == marks(bare) {
				continue
			}
			marked++
			if back, _ := s.Encode(nil, bare, ""); bytes.Equal(back, value) {
				t.Fatalf("%s\n%s has a mark, and %s would do", drawn.schema, text, bare)
			}
		}
	}
	if marked < 1000 {
		t.Errorf("only %d values needed a mark", marked)
	}
}

// marks grows with each mark in JSON.
func marks(text []byte) int { return bytes.Count(text, []byte(`":`)) }
