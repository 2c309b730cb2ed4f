package protocol

import (
	"bytes"
	"math"
	"testing"
	"time"

	"github.com/bufbuild/protocompile"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
)

// A protoSample is one message in Protobuf's text format, and as the worker's codec writes it.
type protoSample struct {
	message protoreflect.Name
	text    string
	encoded []byte
}

func callSamples() []protoSample {
	const (
		addressText = `{namespace: "shop" type: "cart" id: "c-7"}`
		valueText   = `{typename: "shop/Item" has_value: true value: "tea"}`
		headersText = `[{key: "k" value: "v" has_value: true}, {key: "null"}]`
	)
	address, tea := Address{Type: TypeName{Namespace: "shop", Name: "cart"}, ID: "c-7"}, []byte("tea")
	item, headers := AppendTypedValue(nil, "shop/Item", tea), []KafkaHeader{{Key: "k", Value: []byte("v")}, {Key: "null"}}
	record := KafkaProducerRecord{Key: "c-7", Value: tea, Topic: "mails", Headers: headers}
	wanted := mapstate.Wanted{Messages: 2, Reads: []mapstate.Read{
		{Map: "m", Keys: []string{"k", ""}, Ranges: []mapstate.Range{{Span: mapstate.Span{Start: "a", Stop: "b"}, Limit: 300, Reverse: true}}},
	}}
	taken, bare := Taken{Written: map[StateKey]int{{"m", "k"}: 1}}, [][]byte{AppendIngressInvocation(nil, "shop/Item", tea)}
	for n := range 3 {
		taken.Add(&Answer{Messages: make([]Message, n), Delayed: make([]DelayedMessage, 1)})
	}
	return []protoSample{
		{"ToFunction", `invocation {target ` + addressText + ` invocations {argument ` + valueText + `}
			further {times: [5, 7] in_test: true invocations {argument ` + valueText + `}}}`,
			AppendWide(nil, address, nil, bare, &Further{Times: Times{}.Add(5).Add(7), InTest: true, Invocations: bare})},
		{"FromFunction", `invocation_result {taken {lengths: [0, 1, 0, 1, 1, 0, 2, 1, 0] written {state: "m" key: "k" message: 1}}}`,
			AppendAnswer(nil, &Answer{Taken: taken.Append(nil)})},
		{"ToFunction", `invocation {target ` + addressText + `
			state: [{state_name: "a" state_value ` + valueText + `}, {state_name: "b"}]
			invocations {caller ` + addressText + ` argument {typename: "shop/Item" has_value: true value: "tea" metadata: ` + headersText + `}}
			invocations {argument ` + valueText + `}}`,
			AppendToFunction(nil, address, []StateValue{{Name: "a", Type: "shop/Item", Value: tea, Present: true}, {Name: "b"}},
				[][]byte{AppendInvocation(nil, &address, item, headers...), AppendIngressInvocation(nil, "shop/Item", tea)})},
		{"FromFunction", `invocation_result {
			state_mutations: [{mutation_type: MODIFY state_name: "a" state_value ` + valueText + `}, {mutation_type: DELETE state_name: "b"}]
			outgoing_messages: [{target ` + addressText + ` argument ` + valueText + `}]
			delayed_invocations {delay_in_ms: 3600000000 target ` + addressText + ` argument ` + valueText + ` cancellation_token: "t"}
			delayed_invocations: [{is_cancellation_request: true cancellation_token: "t"}, {is_cancellation_request: true forget: true}]
			outgoing_egresses: [{egress_namespace: "shop" egress_type: "out" argument ` + valueText + `}]}`,
			AppendAnswer(nil, &Answer{
				Mutations: []Mutation{{Name: "a", Type: "shop/Item", Value: tea}, {Name: "b", Delete: true}},
				Messages:  []Message{{Target: address, Argument: item}},
				Delayed: []DelayedMessage{
					{Delay: 1000 * time.Hour, Target: address, Argument: item, Token: "t"}, {Cancel: true, Token: "t"}, {Cancel: true, Forget: true},
				},
				Egresses: []EgressMessage{{Egress: TypeName{Namespace: "shop", Name: "out"}, Argument: item}},
			})},
		{"FromFunction", `incomplete_invocation_context {
			missing_values {state_name: "a" type_typename: "shop/Item" expiration_spec {mode: AFTER_WRITE expire_after_millis: 1000}}
			missing_values {state_name: "b" type_typename: "shop/Item" expiration_spec {mode: AFTER_INVOKE expire_after_millis: 3600000000}}
			wanted {messages: 2 reads: [{map: "m" keys: ["k", ""] ranges: [{start: "a" stop: "b" limit: 300 reverse: true}]}]} names: ["a", "b"]}`,
			AppendAnswer(nil, &Answer{Incomplete: true, Names: []string{"a", "b"}, Wanted: wanted.Append(nil), Missing: []StateSpec{
				{Name: "a", Type: "shop/Item", Mode: ExpireAfterWrite, ExpireAfter: time.Second},
				{Name: "b", Type: "shop/Item", Mode: ExpireAfterInvoke, ExpireAfter: 1000 * time.Hour},
			}})},
		// The codec writes a record as field 3 of its TypedValue.
		{"KafkaProducerRecord", `key: "c-7" value_bytes: "tea" topic: "mails" headers: ` + headersText, fieldsOf(record.append(nil), 3)[0]},
	}
}

func valueSamples() []protoSample {
	view := mapstate.View{Entries: []mapstate.Entry{{Key: "k", Value: []byte("v")}}, Covered: []mapstate.Span{{Start: "a", Stop: mapstate.End}}, Asked: true}
	changes := mapstate.Changes{Entries: []mapstate.Entry{{Key: "deleted"}, {Key: "empty", Value: []byte{}}}, Clear: true}
	return []protoSample{
		{"View", `entries: [{key: "k" value: "v"}] covered: [{start: "a" stop: "\xff"}] asked: true`, view.Append(nil)},
		{"Changes", `entries: [{key: "deleted"}, {key: "empty" value: ""}] clear: true`, changes.Append(nil)},
		{"StringValue", `value: "tea"`, SimpleString([]byte("tea"))},
		{"BoolValue", `value: true`, SimpleBool(true)},
		{"IntValue", `value: -1`, SimpleFixed32(math.MaxUint32)},
		{"LongValue", `value: -1`, SimpleFixed64(math.MaxUint64)},
		{"FloatValue", `value: 1.5`, SimpleFixed32(math.Float32bits(1.5))},
		{"DoubleValue", `value: 1.5`, SimpleFixed64(math.Float64bits(1.5))},
	}
}

// noteSetFields notes the fields that are set in a message, at any depth.
func noteSetFields(m protoreflect.Message, isSet map[protoreflect.FullName]bool) {
	for field, content := range m.Range {
		isSet[field.FullName()] = true
		switch {
		case field.Message() == nil:
		case field.IsList():
			for i := range content.List().Len() {
				noteSetFields(content.List().Get(i).Message(), isSet)
			}
		default:
			noteSetFields(content.Message(), isSet)
		}
	}
}

func TestTheProtoFileGivesTheBytesOfTheWorker(t *testing.T) {
	compiler := protocompile.Compiler{Resolver: &protocompile.SourceResolver{ImportPaths: []string{"../../docs/internals"}}}
	files, err := compiler.Compile(t.Context(), "sdk.proto")
	if err != nil {
		t.Fatal(err)
	}
	messages, isSet := files[0].Messages(), map[protoreflect.FullName]bool{}
	for _, sample := range append(callSamples(), valueSamples()...) {
		m := dynamicpb.NewMessage(messages.ByName(sample.message))
		if err := prototext.Unmarshal([]byte(sample.text), m); err != nil {
			t.Fatalf("%s: %v", sample.message, err)
		}
		if got := encode(t, m); !bytes.Equal(got, sample.encoded) {
			t.Errorf("%s: sdk.proto gives\n%q\nand the worker has\n%q", sample.message, got, sample.encoded)
		}
		noteSetFields(m, isSet)
	}
	for i := range messages.Len() {
		fields := messages.Get(i).Fields()
		for k := range fields.Len() {
			if name := fields.Get(k).FullName(); !isSet[name] {
				t.Errorf("no sample has the field %s", name)
			}
		}
	}
}
