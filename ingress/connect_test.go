package ingress

import (
	"reflect"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/schemas"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// connectRow has the one column c.
func connectRow(schema, value string) string {
	return `{"schema":{"type":"struct","fields":[{"field":"c",` + schema + `}]},"payload":{"c":` + value + `}}`
}

func TestAFormatThatMisreadsKafkaConnectIsNamedOnce(t *testing.T) {
	plain, day := connectRow(`"type":"int32"`, "1"), connectRow(`"type":"int32","name":"io.debezium.time.Date"`, "1")
	decimal := connectRow(`"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"0"}`, `"BM4="`)
	for _, c := range []struct{ keyFormat, valueFormat, key, value, want string }{
		{"", "json", "k", plain, "valueFormat of the topic to debezium"},
		{"", "", "k", plain, "valueFormat of the topic to debezium"},
		{"", "bytes", "k", plain, ""},
		{"", "json", "k", `{"schema":"v1","payload":1}`, ""},
		{"", "connect-json", plain, plain, "keyFormat of the topic to debezium"},
		{"connect-json", "connect-json", plain, decimal, ""},
		{"connect-json", "connect-json", decimal, plain, "connect-json-decimals"},
		{"connect-json", "connect-json", day, plain, "a time in the field c of its key"},
		{"", "connect-json", "k", day, "without its unit"},
		{"", "connect-json", "k", connectRow(`"name":"io.debezium.data.Json"`, `"1"`), "JSON in the field c"},
		{"", "debezium", decimal, day, ""},
		{"", "debezium", `{"c":1}`, day, "key.converter.schemas.enable"},
		{"", "debezium", plain, connectRow(`"optional":true,"default":0`, "0"), "replace.null.with.default"},
	} {
		format, _ := module.ParseFormat(c.keyFormat, c.valueFormat)
		d := decoderFor(module.IngressTopic{Format: format})
		var said []string
		d.Advise(func(_, advice string) { said = append(said, advice) })
		for range 2 {
			if _, err := d.Decode(record([]byte(c.key), []byte(c.value))); err != nil {
				t.Errorf("%+v: %v", c, err)
			}
		}
		if len(said) != min(len(c.want), 1) || !strings.Contains(strings.Join(said, ""), c.want) {
			t.Errorf("%+v: the advice is %q", c, said)
		}
	}
}

func TestTheTimesOfDebeziumInAvroAreNamed(t *testing.T) {
	s, err := schemas.Parse(schemas.Avro, `{"type":"long","connect.name":"io.debezium.time.MicroTimestamp"}`, nil)
	if err != nil {
		t.Fatal(err)
	}
	d, said := decoderFor(module.IngressTopic{}), ""
	d.Advise(func(_, advice string) { said += advice })
	d.advice.lookAtSchema(&knownSchema{Schema: s.WithUnionNames("")})
	if !strings.Contains(said, "MicroTimestamp, which") {
		t.Errorf("the advice is %q", said)
	}
}

func TestDebeziumsRefusalsNameTheirCause(t *testing.T) {
	d := decoderFor(module.IngressTopic{Format: module.Format{Value: module.ValueDebezium}})
	for value, want := range map[string]string{
		`{"c":1}`:              "!undecodable…schemas.enable=true",
		"\x00\x00\x00\x00\x01": "!undecodable…format registry",
		connectRow(`"name":"io.debezium.time.PicoTime"`, "1"):                                                     "!undecodable…field c: the unit",
		connectRow(`"type":"array","items":{"name":"io.debezium.time.Date"}`, "["+strings.Repeat("0,", 1e5)+"0]"): "!too-large",
	} {
		expectOutcome(t, d, record([]byte("k"), []byte(value)), want)
	}
}

func TestAMessageCarriesAKeyThatIsNotItsID(t *testing.T) {
	d := decoderFor(module.IngressTopic{ForwardHeaders: true, ID: module.RecordPart{Field: "id"}, Format: module.Format{Key: module.KeyDebezium}})
	for _, c := range []struct{ key, want []byte }{{[]byte(`{"a": 7, "b": 2}`), []byte(`{"a":7,"b":2}`)}, {[]byte{0xff}, nil}, {nil, nil}} {
		messages, err := d.Decode(record(c.key, []byte(`{"id":7}`)))
		if err != nil {
			t.Fatal(err)
		}
		_, argument, _ := protocol.ParseInvocation(messages[0].Invocation)
		headers, _ := protocol.Metadata(argument)
		if last := headers[len(headers)-1]; !reflect.DeepEqual(last, protocol.KafkaHeader{Key: protocol.RecordKey, Value: c.want}) {
			t.Errorf("the key %q gives the header %q", c.key, last)
		}
	}
}
