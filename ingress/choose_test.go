package ingress

import (
	"bytes"
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/schemas"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
)

func decoderFor(topic module.IngressTopic) *Decoder {
	topic.Topic, topic.Targets = "names", []protocol.TypeName{greeter}
	if topic.Types == nil && topic.ValueType == "" {
		topic.ValueType = "a/V"
	}
	return NewDecoder(&module.Ingress{}, &topic, func(protocol.TypeName) bool { return true }, 1<<20)
}

func keyless(value string, headers ...string) *kgo.Record {
	r := record(nil, []byte(value))
	for i := 0; i < len(headers); i += 2 {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: headers[i], Value: []byte(headers[i+1])})
	}
	return r
}

// expectOutcome wants the outcome to begin with want. What follows … in want may stand anywhere.
func expectOutcome(t *testing.T, d *Decoder, r *kgo.Record, want string) {
	t.Helper()
	start, rest, _ := strings.Cut(want, "…")
	if got := outcome(t, d, r); !strings.HasPrefix(got, start) || !strings.Contains(got, rest) {
		t.Errorf("key %q, value %q: got %s, want %s", r.Key, r.Value, got, want)
	}
}

func TestWhichJSONIsAnID(t *testing.T) {
	d := decoderFor(module.IngressTopic{ID: module.RecordPart{Field: "id"}})
	for want, fields := range map[string][]string{
		"7 a/V":                       {`7`, `"7"`, `7.0`, `0.7e1`, `700E-2`, `"\u0037"`},
		"0 a/V":                       {`0`, `-0`, `-0.0`},
		"007 a/V":                     {`"007"`},
		"-12345678901234567890123 a/": {`-12345678901234567890123`},
		"9007199254740991 a/V":        {`9007199254740991.0`},
		"😀\"\\\ufffd a/V":             {`"\ud83d\ude00\"\\\uFFFD"`, "\"😀\\\"\\\\\ufffd\""},
		"!no-id…rounded":              {`7.5`, `9007199254740992.0`, `1e17`, `1e999999999`, `1e-999999999`, "7." + strings.Repeat("0", 50) + "1e0"},
		"!no-id…is null":              {`null`},
		"!no-id…is empty":             {`""`},
		"!no-id…not text or a whole":  {`true`, `[7]`, `{"long":7}`},
		"!no-id…not UTF-8":            {`"\ud83d"`, `"\\ufffd\ude00"`},
		"!no-id…twice":                {`7,"id":8`, `7,"\u0069d":8`},
		"!undecodable":                {`007`, `NaN`, `"a`, "\"\xff\"", `7}{"id":8`, `7,"a":tru`, ``},
	} {
		for _, field := range fields {
			expectOutcome(t, d, keyless(`{"id":`+field+`}`), want)
		}
	}
}

func TestTheIDComesFromAFieldOfTheValue(t *testing.T) {
	const connect = `{"schema":{},"payload":{"user":{"id":7}}}`
	topic := module.IngressTopic{ID: module.RecordPart{Field: "user.id"}, Format: module.Format{Value: module.ValueJSON}}
	for value, want := range map[string]string{
		"\ufeff {\r\n\t\"user\" : { \"id\" : 7 }\r\n}\n":                        "7 a/V  {",
		`{"id":1,"a":[{"user":{"id":2}},"]}\\"],"":"\"user\"","user":{"id":7}}`: "7 a/V",
		`{"user":null}`:               "!no-id…field user.id of the value, which is missing",
		`{"user.id":7}`:               `!no-id…it has the field user\.id`,
		`{"user":{"ID":7}}`:           "!no-id…it has the field ID",
		`{"user":{"id":7},"user":{}}`: "!no-id…twice",
		`[{"user":{"id":7}}]`:         "!no-id…only an object",
		`{"user":{"id":7},"a":tru}`:   "!undecodable…not JSON",
		connect:                       "!no-id…connect-json",
		prefixed(2, "{}"):             "!undecodable…format registry",
	} {
		expectOutcome(t, decoderFor(topic), keyless(value), want)
	}
	expectOutcome(t, decoderFor(topic), record([]byte("k"), nil), "!tombstone…user.id")
	topic.Format.Value, topic.Tombstones = module.ValueConnectJSON, module.TombstonesSkip
	expectOutcome(t, decoderFor(topic), record([]byte("\xff"), []byte(connect)), `7 a/V {"user"`)
	expectOutcome(t, decoderFor(topic), keyless(`{"schema":{},"payload":null}`), "nothing")
	topic.ID.Field = `user\.id`
	expectOutcome(t, decoderFor(topic), keyless(`{"user":{"id":1},"user.id":7}`), "7 a/V")
}

func TestTheIDComesFromAFieldOfTheKeyOrAHeader(t *testing.T) {
	for format, key := range map[module.KeyFormat]string{
		"": `{"shard":1,"id":7}`, module.KeyConnectJSON: `{"schema":{},"payload":{"id":7,"shard":1}}`, module.KeyConnectDecimals: `{"id":7}`,
		module.KeyRegistry: prefixed(2, "\x0e"),
	} {
		d := decoderFor(module.IngressTopic{ID: module.RecordPart{KeyField: "id"}, Format: module.Format{Key: format}, Tombstones: module.TombstonesNull})
		d.UseSchemas(shop)
		expectOutcome(t, d, record([]byte(key), nil), "7 a/V null")
		expectOutcome(t, d, record([]byte("ada"), nil), "!undecodable…field id of the key")
		expectOutcome(t, d, keyless(`{"id":7}`), "!no-id…no key")
	}
	d := decoderFor(module.IngressTopic{ID: module.RecordPart{Header: "tenant"}})
	expectOutcome(t, d, keyless("\xff", "tenant", "a", "tenant", "b"), "b a/V \xff")
	expectOutcome(t, d, keyless("v", "Tenant", "a"), `!no-id…header tenant, which is missing (it has the header "Tenant")`)
	for _, header := range []string{"", "\xff", "\x00\x00\x00\x07"} {
		expectOutcome(t, d, keyless("v", "tenant", header), "!no-id")
	}
}

func TestTheIDComesFromAFieldOfASchema(t *testing.T) {
	const (
		avro  = `{"type":"record","name":"E","fields":[{"name":"id","type":["null","long","string"]}]}`
		proto = `syntax = "proto3"; message E { uint64 user_id = 1; string name = 2; optional int32 shop = 3; }`
	)
	for _, test := range []struct{ schema, valueType, field, value, want, advice string }{
		{avro, "", "id", `{"id":{"long":9007199254740993}}`, `9007199254740993 a/V {"id":{"long":`, ""},
		{avro, "a/*", "id", `{"id":{"string":"ada"}}`, "ada a/E", ""},
		{avro, "", "id", `{"id":null}`, "!no-id…is null", ""},
		{proto, "", "user_id", `{"userId":"18446744073709551615"}`, "18446744073709551615 a/V", ""},
		{proto, module.ProtobufTypes + "*", "userId", `{"userId":7}`, "7 type.googleapis.com/E \x08\x07", ""},
		{proto, "", "user_id", `{}`, "0 a/V", aboutIDs},
		{proto, "", "name", `{}`, "!no-id…is empty", ""},
		{proto, "", "shop", `{}`, "!no-id…is missing", ""},
	} {
		s, err := schemas.Parse(map[string]schemas.Format{avro: schemas.Avro, proto: schemas.Protobuf}[test.schema], test.schema, nil)
		if err != nil {
			t.Fatal(err)
		}
		value, err := s.Encode(schemas.AppendPrefix(nil, 1), []byte(test.value), "")
		if err != nil {
			t.Fatal(err)
		}
		d := decoderFor(module.IngressTopic{ID: module.RecordPart{Field: test.field}, ValueType: test.valueType, Format: module.Format{Value: module.ValueRegistry}})
		d.UseSchemas(onlySchema{s.WithUnionNames(schemas.NamesAlways)})
		advised := ""
		d.Advise(func(about, _ string) { advised += about })
		expectOutcome(t, d, record(nil, value), test.want)
		if advised != test.advice {
			t.Errorf("%s of %s: the advice is about %q", test.field, test.value, advised)
		}
	}
}

func mixedTopic(from module.RecordPart, format module.ValueFormat) module.IngressTopic {
	return module.IngressTopic{
		ID: module.RecordPart{Field: "id"}, TypeFrom: from, Types: map[string]string{"placed": "a/Placed", "2": "a/Two", "true": "a/True"},
		OtherTypes: module.OtherTypesSkip,
		Format:     module.Format{Value: format},
	}
}

func TestAFieldChoosesTheType(t *testing.T) {
	topic := mixedTopic(module.RecordPart{Field: "type"}, module.ValueJSON)
	d, skipped, advice := decoderFor(topic), 0, ""
	d.CountSkipped(func() { skipped++ })
	d.Advise(func(_, text string) { advice += text })
	for value, want := range map[string]string{
		`{"id":7,"type":"placed"}`: "7 a/Placed", `{"id":7,"type":2.0}`: "7 a/Two", `{"id":7,"type":true}`: "7 a/True",
		`{"type":"viewed"}`: "nothing", `{"type":"PLACED"}`: "nothing", `{"type":"placed"}`: "!no-id", `{"id":7}`: "!no-type…field type",
		`{"type":"viewed","type":"placed"}`: "!no-type…twice", `{"type":"viewed"} {"type":"placed"}`: "!undecodable",
	} {
		expectOutcome(t, d, keyless(value), want)
	}
	if skipped != 2 || advice != "" {
		t.Errorf("%d records are counted as skipped, with the advice %q", skipped, advice)
	}
	foreign := keyless(`{"type":"viewed"}`)
	if n := testing.AllocsPerRun(10, func() { _, _ = d.DecodeTo(nil, foreign) }); n > 0 {
		t.Errorf("a skipped record takes %v allocations", n)
	}
	topic.OtherTypes, topic.ValueType = module.OtherTypesInvalid, "a/Old"
	expectOutcome(t, decoderFor(topic), foreign, `!other-type…"viewed"`)
	expectOutcome(t, decoderFor(topic), keyless(`{"id":7}`), "7 a/Old")
	topic.ID, topic.Tombstones = module.RecordPart{}, module.TombstonesNull
	expectOutcome(t, decoderFor(topic), record([]byte("k"), nil), "k a/Old null")
	expectOutcome(t, decoderFor(topic), keyless(`{"type":2}`), "!no-key")
}

func TestAHeaderChoosesTheTypeBeforeTheValueIsRead(t *testing.T) {
	d := decoderFor(mixedTopic(module.RecordPart{Header: "type"}, module.ValueRegistry))
	d.UseSchemas(shop)
	expectOutcome(t, d, keyless(prefixed(2, "\x0e"), "type", "placed"), `7 a/Placed {"id":7}`)
	expectOutcome(t, d, keyless(prefixed(2, "\x0e")), "!no-type…header type")
	expectOutcome(t, d, keyless(prefixed(9, "x"), "type", "viewed"), "nothing")
	if _, err := d.Decode(keyless(prefixed(9, "x"), "type", "placed")); !errors.Is(err, schemas.ErrPending) || errors.As(err, new(*Invalid)) {
		t.Errorf("a record whose schema has not come yet: %v", err)
	}
}

func TestAnIDOrATypeThatIsProbablyMisreadGetsAdvice(t *testing.T) {
	field, header := module.RecordPart{Field: "type"}, module.RecordPart{Header: "ce_type"}
	for _, test := range []struct {
		from   module.RecordPart
		record *kgo.Record
		want   string
	}{
		{header, keyless(`{}`, "id", "7", "ce-type", "placed"), `it has the header "ce-type"`},
		{field, keyless(`{"Type":"placed"}`, "id", "7"), "it has the field Type"},
		{field, keyless(`{"schema":{},"payload":{"type":"placed"}}`, "id", "7"), "connect-json"},
		{field, keyless(`"{\"type\":\"placed\"}"`, "id", "7"), "only an object"},
		{field, keyless(`{"type":"placed"}`, "id", `"7"`), "quotes are a part of the id"},
		{field, keyless(`{"cents":1}`, "id", "7"), ""},
		{field, &kgo.Record{Headers: keyless("", "id", "7").Headers}, ""},
	} {
		topic := mixedTopic(test.from, module.ValueJSON)
		topic.ID, topic.ValueType, topic.Tombstones = module.RecordPart{Header: "id"}, "a/Old", module.TombstonesNull
		d, advice := decoderFor(topic), ""
		d.Advise(func(_, text string) { advice += text })
		if _, err := d.Decode(test.record); err != nil || !strings.Contains(advice, test.want) || test.want == "" && advice != "" {
			t.Errorf("%s: the advice is %q, and the error %v", test.record.Value, advice, err)
		}
	}
}

func TestChangeEventsAreReadOrRefusedByName(t *testing.T) {
	topic := module.IngressTopic{
		ID: module.RecordPart{KeyField: "id"}, TypeFrom: module.RecordPart{Field: "op"}, Types: map[string]string{"c": "a/Row", "d": "a/Gone"}, ValueType: "a/None",
		OtherTypes: module.OtherTypesSkip,
		Format:     module.Format{Key: module.KeyConnectJSON, Value: module.ValueConnectJSON}, Tombstones: module.TombstonesNull,
	}
	d, key, deletion := decoderFor(topic), []byte(`{"payload":{"id":7},"schema":{}}`), []byte(`{"payload":{"after":null,"before":{"id":7},"op":"d"},"schema":{}}`)
	expectOutcome(t, d, record(key, deletion), "7 a/Gone")
	expectOutcome(t, d, record(key, nil), "7 a/None null")
	expectOutcome(t, d, record(key, []byte(`{"schema":null,"payload":null}`)), "7 a/None null")
	expectOutcome(t, d, record(key, []byte{}), "!undecodable")
	expectOutcome(t, d, record([]byte(`{"id":null}`), nil), "!no-id…is null")
	expectOutcome(t, d, record([]byte(`Struct{id=7}`), nil), "!undecodable")
	expectOutcome(t, d, record(nil, nil), "!no-id…no key")
	expectOutcome(t, d, keyless(`{"op":"t"}`), "nothing")
	topic.ID, topic.Tombstones = module.RecordPart{Field: "after.id"}, module.TombstonesSkip
	expectOutcome(t, decoderFor(topic), record(key, deletion), "!no-id…after.id")
	topic.TypeFrom = module.RecordPart{Header: "op"}
	expectOutcome(t, decoderFor(topic), keyless(`{"after":{"id":7}}`, "op", "\xa1\x01c"), "!no-type…not UTF-8") // a string of AMQP
}

func FuzzMemberAgreesWithPackageJSON(f *testing.F) {
	for _, text := range []string{`{"a":[{"id":1},"\\"], "id" : -1.5e3 }`, `{"\u0069d":"\ud83d","":null}`, `{"id":{"id":[]},"b":true}`, `{"id":"\`} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		got, err := member(text, "id")
		if err == nil {
			_, _ = fieldText(got, true) // must not panic
		}
		var members map[string]json.RawMessage
		if json.Unmarshal(text, &members) == nil && !errors.Is(err, errTwice) && (errors.Is(err, errMalformed) || !bytes.Equal(got, members["id"])) {
			t.Errorf("%q: got %q, %v", text, got, err)
		}
	})
}

func BenchmarkIDsAndTypes(b *testing.B) {
	r := keyless(`{"id":"user-7","type":"viewed"`+strings.Repeat(`,"street":"Unter den Linden","cents":1234`, 9)+`}`, "type", "viewed")
	r.Key = []byte("user-7")
	for name, topic := range map[string]module.IngressTopic{
		"key":            {Format: module.Format{Value: module.ValueJSON}},
		"field":          {Format: module.Format{Value: module.ValueJSON}, ID: module.RecordPart{Field: "id"}},
		"skip by field":  mixedTopic(module.RecordPart{Field: "type"}, module.ValueJSON),
		"skip by header": mixedTopic(module.RecordPart{Header: "type"}, module.ValueJSON),
	} {
		b.Run(name, func(b *testing.B) {
			d, dst := decoderFor(topic), make([]protocol.Envelope, 0, 1)
			d.Advise(func(string, string) {})
			b.ReportAllocs()
			for b.Loop() {
				_, _ = d.DecodeTo(dst, r)
			}
		})
	}
}
