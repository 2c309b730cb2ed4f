package ingress

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/schemas"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// avroSchemas has schemas by their numbers. Every GUID is that of number 2, and number 9 never comes.
// Number 403 is forbidden.
type avroSchemas map[uint32]string

func (all avroSchemas) Schema(id schemas.ID) (*schemas.Schema, error) {
	switch {
	case id.Number == 0:
		id.Number = 2
	case id.Number == 403 && id.Optional:
		return nil, schemas.ErrRefused
	case id.Number == 9, id.Number == 403:
		return nil, schemas.ErrPending
	case all[id.Number] == "":
		return nil, schemas.ErrUnknown
	}
	return schemas.Parse(schemas.Avro, all[id.Number], nil)
}

var shop = avroSchemas{
	1: `"long"`,
	2: `{"type":"record","name":"com.shop.Paid","fields":[{"name":"id","type":"long"}]}`,
	3: `{"type":"array","items":"null"}`,
}

func prefixed(schema uint32, data string) string {
	return string(schemas.AppendPrefix(nil, schema)) + data
}

// outcome is the id, the type and the value of a record's only message, or the error.
func outcome(t *testing.T, d *Decoder, r *kgo.Record) string {
	t.Helper()
	envelopes, err := d.Decode(r)
	if err != nil {
		return "!" + err.Error()
	}
	if len(envelopes) == 0 {
		return "nothing"
	}
	_, argument, _ := protocol.ParseInvocation(envelopes[0].Invocation)
	typename, _, value, err := protocol.ParseTypedValue(argument)
	if err != nil {
		t.Fatal(err)
	}
	return envelopes[0].Target.ID + " " + typename + " " + string(value)
}

func TestRecordsWithASchemaBecomeJSON(t *testing.T) {
	guid := []byte("\x01" + strings.Repeat("g", 16))
	seven, paid := prefixed(1, "\x0e"), prefixed(2, "\x0e")
	for name, test := range map[string]struct {
		valueType, key, value string
		headers               []kgo.RecordHeader
		want                  []string
	}{
		"a simple key":     {"shop/Order", seven, paid, nil, []string{`7 shop/Order {"id":7}`}},
		"a key with field": {"shop/Order", paid, paid, nil, []string{`7 shop/Order {"id":7}`}},
		"many types":       {"shop/*", seven, paid, nil, []string{`7 shop/Paid {"id":7}`}},
		"a simple type":    {protocol.TypeLong, seven, seven, nil, []string{"7 io.statefun.types/long \x09\x07\x00"}},
		"ids in headers": {"shop/Order", "\x0e", "\x0e", []kgo.RecordHeader{{Key: "__key_schema_id", Value: guid}, {Key: "__value_schema_id", Value: guid}},
			[]string{`7 shop/Order {"id":7}`}},
		"no string":      {protocol.TypeString, seven, paid, nil, []string{"!undecodable", "with an object: give the topic a valueType of your own"}},
		"no name":        {"shop/*", seven, seven, nil, []string{"!undecodable", "has no name"}},
		"cut off":        {"shop/Order", seven, prefixed(2, ""), nil, []string{"!undecodable", "its value cannot become a shop/Order: schema 2 of registry main: field id"}},
		"a key of text":  {"shop/Order", "seven", paid, nil, []string{"!undecodable", "its key cannot become an id", "another format than registry"}},
		"unknown":        {"shop/Order", seven, prefixed(8, "\x0e"), nil, []string{"!unknown-schema"}},
		"too large":      {"shop/Order", seven, prefixed(3, "\xfe\xff\x01\x00"), nil, []string{"!too-large", "9 bytes become more than the limit of 1000"}},
		"Apicurio 2":     {"shop/Order", seven, apicurio, nil, []string{"!undecodable", "as-confluent"}},
		"Apicurio's way": {"shop/Order", seven, "\x0e", []kgo.RecordHeader{{Key: "apicurio.value.globalId"}}, []string{"!undecodable", "headers.enabled=false"}},
		"no Protobuf":    {"type.googleapis.com/shop.Paid", seven, paid, nil, []string{"!undecodable", "not in Protobuf"}},
	} {
		d := formatted(test.valueType, module.Format{Key: module.KeyRegistry, Value: module.ValueRegistry})
		d.topic.Registry, d.maxBytes = "main", 1000
		d.UseSchemas(shop)
		got := outcome(t, d, &kgo.Record{Key: []byte(test.key), Value: []byte(test.value), Headers: test.headers})
		for _, want := range test.want {
			if !strings.Contains(got, want) {
				t.Errorf("%s: %q lacks %q", name, got, want)
			}
		}
	}
}

func TestARecordWhoseSchemaIsPendingIsNotInvalid(t *testing.T) {
	d := formatted("shop/Order", module.Format{Key: module.KeyRegistry, Value: module.ValueRegistry})
	d.UseSchemas(shop)
	for _, r := range [][2]uint32{{9, 1}, {1, 9}} {
		envelopes, err := d.Decode(record([]byte(prefixed(r[0], "\x0e")), []byte(prefixed(r[1], "\x0e"))))
		if invalid := (*Invalid)(nil); len(envelopes) > 0 || !errors.Is(err, schemas.ErrPending) || errors.As(err, &invalid) {
			t.Errorf("schemas %v: %v, %v", r, envelopes, err)
		}
	}
}

func TestTombstonesAndTheJSONOfKafkaConnect(t *testing.T) {
	const key = `{"schema":{"type":"struct"},"payload":{"id":1001}}`
	decimal := func(scale int, payload string) []byte {
		return fmt.Appendf(nil, `{"schema":{"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"%d"}},"payload":%q}`, scale, payload)
	}
	for _, test := range []struct {
		tombstones string
		value      []byte
		want       string
	}{
		{"", []byte(`{"schema": {"type": "struct"}, "payload": {"op": "c"}}`), `1001 shop/Change {"op": "c"}`},
		{"", []byte(`{"payload": 1, "op": "c"}`), `1001 shop/Change {"payload": 1, "op": "c"}`},
		{"", []byte(`{"schema"`), "!undecodable"},
		{"", decimal(2, "BM4="), `1001 shop/Change "12.30"`},
		{"", decimal(2, "?"), "!undecodable"},
		{"", decimal(2000, "BM4="), "!too-large"},
		{"", nil, "!tombstone"},
		{"", []byte(`{"schema":null,"payload":null}`), "!tombstone"},
		{module.TombstonesSkip, nil, "nothing"},
		{module.TombstonesSkip, []byte(`{"schema":null,"payload":null}`), "nothing"},
		{module.TombstonesSkip, []byte{}, "!undecodable"},
		{module.TombstonesNull, nil, "1001 shop/Change null"},
	} {
		d := formatted("shop/Change", module.Format{Key: module.KeyConnectJSON, Value: module.ValueConnectJSON})
		d.topic.Tombstones, d.maxBytes = test.tombstones, 1000
		if got := outcome(t, d, record([]byte(key), test.value)); !strings.HasPrefix(got, test.want) {
			t.Errorf("%q with tombstones: %s: %s, want %s", test.value, test.tombstones, got, test.want)
		}
	}
}

func TestValuesWithAPrefixThatArePassedOnAreNamedOnce(t *testing.T) {
	for format, want := range map[module.ValueFormat]int{"": 1, module.ValueBytes: 0} {
		d, said := formatted("shop/Order", module.Format{Value: format}), ""
		d.Advise(func(_, advice string) { said += advice })
		for _, value := range []string{`{"id":7}`, avroCarol, avroCarol} {
			outcome(t, d, record([]byte("k"), []byte(value)))
		}
		if strings.Count(said, "set valueFormat: registry") != want {
			t.Errorf("valueFormat %q: %q", format, said)
		}
	}
}
