package connectjson

import (
	"encoding/base64"
	"errors"
	"fmt"
	"math/big"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/seed"
)

func connectEnvelope(schema, payload string) []byte {
	return []byte(`{"schema":{` + schema + `},"payload":` + payload + `}`)
}

func decimalSchema(scale int) string {
	return fmt.Sprintf(`"type":"bytes","name":"%s","version":1,"parameters":{"scale":"%d"}`, decimalName, scale)
}

func structSchema(name, schema string) string {
	return `"type":"struct","fields":[{` + schema + `,"field":"` + name + `"}]`
}

func TestADecimalOfConnectArrivesWithItsDigits(t *testing.T) {
	total := structSchema("total", decimalSchema(2))
	for _, c := range []struct{ schema, payload, want string }{
		{total, `{"total":"BM4="}`, `{"total":"12.30"}`},
		{total, `{"t\u006ftal" : "\/w==" , "other":"BM4="}`, `{"t\u006ftal" : "-0.01" , "other":"BM4="}`},
		{total, `{"total":12.30}`, `{"total":12.30}`}, // decimal.format=NUMERIC
		{total, `{"total":"12.30"}`, `{"total":"12.30"}`},
		{structSchema("total", decimalSchema(2)+`,"default":"BM4="`), `{"total":null}`, `{"total":null}`},
		{decimalSchema(-2), `"DA=="`, `"1200"`},
		{strings.Replace(decimalSchema(1), `"1"`, `1,"x":1e999`, 1), `"DA=="`, `"1.2"`},
		{`"type":"string","doc":"` + decimalName + `"`, `"DA=="`, `"DA=="`},
		{total, `{"total":"twelve"}`, `field total: "twelve" is no decimal in base64`},
		{total, `{"total":""}`, `field total: "" is no decimal in base64`},
		{total, `{"total":"` + strings.Repeat("AAAA", 2000) + `"}`, `field total: a decimal of 6000 bytes, 4096 are allowed`},
		{structSchema("all", `"type":"array","items":{`+decimalSchema(1<<30)+`}`), `{"all":[null,"DA=="]}`,
			`field all.1: the schema of the decimal needs the parameter scale, from -16383 to 16383`},
	} {
		data, err := Data(connectEnvelope(c.schema, c.payload), 1000)
		got := string(data)
		if err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%.80s: %s, want %s", c.payload, got, c.want)
		}
	}
	many := connectEnvelope(`"type":"array","items":{`+decimalSchema(16000)+`}`, "["+strings.Repeat(`"AQ==",`, 100_000)+"null]")
	if _, err := Data(many, 1<<20); !errors.Is(err, ErrTooLarge) {
		t.Errorf("1.6 GB of zeros: %v", err)
	}
}

// A randomConnect is a schema, with a maker of its values: as Connect writes them, and as functions must get them.
type randomConnect struct {
	schema string
	value  func() (written, want string)
}

// connectUnchanged are types whose values keep their text.
var connectUnchanged = [][2]string{
	{`"type":"int64"`, `-9223372036854775808`}, {`"type":"double"`, `1.0E-300`}, {`"type":"boolean"`, `true`}, {`"type":"bytes"`, `"BM4="`},
	{`"type":"string"`, `"a\\\"]},\u00e9\\"`},
	{`"type":"int32","name":"org.apache.kafka.connect.data.Date"`, `20485`},
	{`"type":"int32","name":"org.apache.kafka.connect.data.Time"`, `15300000`},
	{`"type":"int64","name":"org.apache.kafka.connect.data.Timestamp"`, `1769919300123`},
	{`"type":"struct","name":"io.debezium.data.VariableScaleDecimal","fields":[{"type":"int32","field":"scale"},{"type":"bytes","field":"value"}]`,
		`{"scale":2,"value":"BM4="}`},
	{decimalSchema(2), `123456789012345678901234567890.10`},
}

func randomConnectDecimal(r *rand.Rand) randomConnect {
	scale := r.IntN(45) - 5
	return randomConnect{decimalSchema(scale), func() (string, string) {
		raw, n := make([]byte, 1+r.IntN(18)), new(big.Int)
		for i := range raw {
			raw[i] = []byte{0, 0x80, 0xff, byte(r.Uint32())}[r.IntN(4)]
			digit := int64(raw[i])
			if i == 0 {
				digit = int64(int8(raw[i]))
			}
			n.Add(n.Lsh(n, 8), big.NewInt(digit))
		}
		exact, _ := new(big.Rat).SetString(fmt.Sprintf("%de%d", n, -scale))
		return `"` + base64.StdEncoding.EncodeToString(raw) + `"`, `"` + exact.FloatString(max(scale, 0)) + `"`
	}}
}

// connectParts puts n values between two brackets. Some are null.
func connectParts(r *rand.Rand, brackets string, n int, part func(i int) (before string, of randomConnect)) (written, want string) {
	var all, wanted []string
	for i := range n {
		before, of := part(i)
		a, b := of.value()
		if r.IntN(8) == 0 {
			a, b = "null", "null"
		}
		space := []string{"", "", " ", "\r\n\t"}[r.IntN(4)]
		all, wanted = append(all, space+before+a+space), append(wanted, space+before+b+space)
	}
	return brackets[:1] + strings.Join(all, ",") + brackets[1:], brackets[:1] + strings.Join(wanted, ",") + brackets[1:]
}

func randomConnectType(r *rand.Rand, depth int) randomConnect {
	kind := r.IntN(6)
	if depth == 0 {
		kind %= 2
	}
	switch kind {
	case 0:
		return randomConnectDecimal(r)
	case 1:
		plain := connectUnchanged[r.IntN(len(connectUnchanged))]
		return randomConnect{plain[0], func() (string, string) { return plain[1], plain[1] }}
	}
	two := []randomConnect{randomConnectType(r, depth-1), randomConnectType(r, depth-1)}
	switch kind {
	case 2:
		return randomConnect{`"type":"array","items":{` + two[0].schema + `}`, func() (string, string) {
			return connectParts(r, "[]", r.IntN(4), func(int) (string, randomConnect) { return "", two[0] })
		}}
	case 3:
		return randomConnect{`"type":"map","keys":{"type":"string"},"values":{` + two[0].schema + `}`, func() (string, string) {
			return connectParts(r, "{}", r.IntN(4), func(i int) (string, randomConnect) { return fmt.Sprintf(`"k%d":`, i), two[0] })
		}}
	case 4:
		pair := randomConnect{value: func() (string, string) {
			return connectParts(r, "[]", 2, func(i int) (string, randomConnect) { return "", two[i] })
		}}
		return randomConnect{`"type":"map","keys":{` + two[0].schema + `},"values":{` + two[1].schema + `}`, func() (string, string) {
			return connectParts(r, "[]", r.IntN(3), func(int) (string, randomConnect) { return "", pair })
		}}
	}
	schema := `"type":"struct","fields":[{` + two[0].schema + `,"field":"payload"},{"field":"größe",` + two[1].schema + `}]`
	return randomConnect{schema, func() (string, string) {
		return connectParts(r, "{}", r.IntN(3), func(i int) (string, randomConnect) { return []string{`"payload":`, `"gr\u00f6ße" : `}[i], two[i] })
	}}
}

func TestOnlyTheDecimalsOfConnectChange(t *testing.T) {
	r := seed.Random(t)
	for range 1000 {
		c := randomConnectType(r, 4)
		for range 3 {
			written, want := c.value()
			if got, err := Data(connectEnvelope(c.schema, written), 1<<20); err != nil || string(got) != want {
				t.Fatalf("schema {%s}\npayload %s\ngot     %s %v\nwant    %s", c.schema, written, got, err, want)
			}
		}
	}
}
