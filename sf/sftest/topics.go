package sftest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/plan"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

// A Record is a record of a topic.
type Record struct {
	// Key has the bytes of the key. A record with the empty Key has none.
	Key string
	// Value is nil for a tombstone. For [Kit.ProduceRecords], it is a value of a type that the topic has,
	// or else what another program writes, as a string, []byte or json.RawMessage. [Kit.Records] returns []byte.
	Value   any
	Headers []sf.Header
	// Time is the timestamp. The default is the kit's clock.
	Time time.Time
}

// A record is a Record whose value is encoded.
type record struct {
	Record
	topic string
	value []byte
}

// A DeadLetter is a record that could not be read or was refused as invalid, a failed request
// whose function wants no answer, or a message that no run of a workflow has taken.
type DeadLetter struct {
	// Topic is empty for all but a record.
	Topic string
	// Key is that of the record or the request, or the id of the run.
	Key    string
	Reason string
}

// String says what has failed, and why.
func (d DeadLetter) String() string {
	return fmt.Sprintf("%s, key %q: %s", cmp.Or(d.Topic, "a request or a message"), d.Key, d.Reason)
}

// DeadLetters returns the dead letters since the last look.
func (k *Kit) DeadLetters() []DeadLetter {
	letters := k.deadLetters
	k.deadLetters = nil
	return letters
}

// Produce writes a record to a topic that the application reads. [Record] says what the value may be.
func (k *Kit) Produce(topic, key string, value any, headers ...sf.Header) {
	k.t.Helper()
	k.ProduceRecords(topic, Record{Key: key, Value: value, Headers: headers})
}

// ProduceRecords writes several records before the first is delivered, so they can be in one batch.
func (k *Kit) ProduceRecords(topic string, records ...Record) {
	k.t.Helper()
	t := k.topic(topic)
	if t == nil {
		k.fatalf("no function reads the topic %q, only %s", topic, slices.Sorted(maps.Keys(k.decoders)))
	}
	var encoded []record
	for _, r := range records {
		value, err := encodeValue(t, r.Value)
		k.must(err)
		encoded = append(encoded, record{r, topic, value})
	}
	k.deliver(k.decode(encoded)...)
}

// topic returns nil for a topic that no function reads.
func (k *Kit) topic(name string) *plan.Topic {
	for _, f := range k.app.Functions {
		for _, t := range f.Topics {
			if expanded, _ := plan.Expand(t.Name); expanded == name { // The module has been loaded with the same names.
				return t
			}
		}
	}
	return nil
}

// encodeValue returns what a producer would write, or with a registry what the worker makes of that.
func encodeValue(t *plan.Topic, value any) ([]byte, error) {
	v := reflect.ValueOf(value)
	if value == nil || v.Kind() == reflect.Pointer && v.IsNil() || v.Type() == reflect.TypeFor[sf.Tombstone]() {
		return nil, nil
	}
	isOwn := slices.ContainsFunc(t.GoTypes, func(own reflect.Type) bool { return own == v.Type() || own == reflect.PointerTo(v.Type()) })
	switch given := value.(type) {
	case []byte:
		return given, nil
	case json.RawMessage:
		return given, nil
	case string:
		if !isOwn || t.ValueFormat != "registry" && t.ValueFormat != "json" {
			return []byte(given), nil
		}
	case proto.Message:
		if isOwn && t.ValueFormat == "registry" {
			return protojson.Marshal(given)
		} else if isOwn {
			return proto.MarshalOptions{}.MarshalAppend([]byte{}, given)
		}
	}
	if !isOwn && reflect.Indirect(v).Kind() == reflect.Struct && !slices.Contains(t.GoTypes, reflect.Indirect(v).Type()) {
		return nil, fmt.Errorf("the topic %s has records of the types %s, and not %T: to write other JSON, use json.RawMessage", t.Name, t.GoTypes, value)
	}
	text, err := json.Marshal(value)
	if t.ValueFormat == "debezium" { // The columns of a struct are converted already.
		text = fmt.Appendf(nil, `{"schema":{},"payload":%s}`, text)
	}
	return text, err
}

// decode makes the messages of records, and dead letters of those that the worker cannot read.
func (k *Kit) decode(records []record) (messages []statefuntest.WireMessage) {
	k.t.Helper()
	for _, r := range records {
		fetched := &kgo.Record{Topic: r.topic, Offset: k.offsets[r.topic], Value: r.value, Timestamp: cmp.Or(r.Time, k.Now())}
		k.offsets[r.topic]++
		if r.Key != "" {
			fetched.Key = []byte(r.Key)
		}
		for _, h := range r.Headers {
			fetched.Headers = append(fetched.Headers, kgo.RecordHeader(h))
		}
		envelopes, err := k.decoders[r.topic].Decode(fetched)
		for i := 0; i < len(envelopes) && err == nil; i++ {
			m := statefuntest.WireMessage{Target: envelopes[i].Target, InBatch: protocol.IsPartitionID(envelopes[i].Target.ID)}
			m.Argument, err = argumentOf(k.topic(r.topic), envelopes[i].Invocation)
			if err == nil {
				messages = append(messages, m)
			}
		}
		if err != nil {
			k.deadLetters = append(k.deadLetters, DeadLetter{r.topic, r.Key, fmt.Sprint(err)})
		}
	}
	return messages
}

// argumentOf also does what a worker does by a Protobuf schema: it gives the message itself.
func argumentOf(t *plan.Topic, invocation []byte) ([]byte, error) {
	_, argument, err := protocol.ParseInvocation(invocation)
	var m statefun.Message
	err = cmp.Or(err, m.UnmarshalBinary(argument))
	if err != nil || t.ValueFormat != "registry" {
		return argument, err
	}
	for _, own := range t.GoTypes {
		none, isProto := reflect.Zero(own).Interface().(proto.Message)
		if !isProto || string(m.Type()) != "type.googleapis.com/"+string(proto.MessageName(none)) {
			continue
		}
		message := none.ProtoReflect().New().Interface()
		if err := protoFromJSON(m.Bytes(), message); err != nil {
			return nil, err
		}
		value, err := proto.Marshal(message)
		const valueField = 3 // of a TypedValue, in which the last occurrence counts
		return protowire.AppendBytes(protowire.AppendTag(bytes.Clone(argument), valueField, protowire.BytesType), value), err
	}
	return argument, nil
}

// protoFromJSON passes over the key @type, with which sf names a message for its schema.
func protoFromJSON(text []byte, into proto.Message) error {
	return protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(text, into)
}

// takeInvalid does with a refused message what a worker does. Others than records and requests of
// web clients would wait for new code, so they fail the test.
func (k *Kit) takeInvalid(m statefuntest.WireMessage, reason error) bool {
	if m.Caller != nil {
		return k.callOf(addressOf(*m.Caller)).refuse(reason)
	}
	topic := protocol.MetadataValue(m.Argument, protocol.TopicKey)
	if topic == nil {
		return false
	}
	key := string(protocol.MetadataValue(m.Argument, protocol.RecordKey))
	if key == "" && !m.InBatch { // The worker does not repeat a key that is the id.
		key = m.Target.ID
	}
	k.deadLetters = append(k.deadLetters, DeadLetter{string(topic), key, fmt.Sprint(reason)})
	return true
}

func (k *Kit) takeRecord(r statefun.KafkaRecord) {
	taken := record{Record{Key: r.Key, Headers: r.Headers, Time: k.Now()}, r.Topic, r.Value}
	if r.Value != nil {
		taken.Value = r.Value
	}
	k.published = append(k.published, taken)
	if k.decoders[r.Topic] != nil {
		k.looped = append(k.looped, taken)
	}
}

// Records returns the records that functions have written to a topic since the last look.
func (k *Kit) Records(topic string) (records []Record) {
	k.t.Helper()
	var topics []string
	for _, o := range k.app.Outputs {
		topics = append(topics, o.Topic)
	}
	if !slices.Contains(topics, topic) {
		k.fatalf("no function writes to the topic %q, only to %s", topic, topics)
	}
	k.published = slices.DeleteFunc(k.published, func(r record) bool {
		if r.topic == topic {
			records = append(records, r.Record)
		}
		return r.topic == topic
	})
	return records
}

// Published returns the values of [Kit.Records]. A string or []byte has a value as it was written. A
// tombstone is nil, so it needs a T that is a pointer or []byte.
func Published[T any](k *Kit, topic string) (values []T) {
	k.t.Helper()
	for _, r := range k.Records(topic) {
		var value T
		data, hasValue := r.Value.([]byte)
		var err error
		if t := reflect.TypeFor[T](); hasValue {
			err = decodeValue(data, &value, k.app.Registry != "")
		} else if t.Kind() != reflect.Pointer && t != reflect.TypeFor[[]byte]() {
			k.fatalf("the topic %s has a tombstone for the key %q, which no %s can show: use a pointer, or Records", topic, r.Key, t)
		}
		if err != nil {
			k.fatalf("read the value %.200q of the topic %s as %T: %v", data, topic, value, err)
		}
		values = append(values, value)
	}
	return values
}

// decodeValue reads what a reader of a topic or a web client gets. It refuses a field that into
// lacks, so that a wrong type does not pass as an empty value.
func decodeValue(data []byte, into any, isAllJSON bool) error {
	v := reflect.ValueOf(into).Elem()
	_, isProto := v.Interface().(proto.Message)
	if v.Kind() == reflect.Pointer {
		v.Set(reflect.New(v.Type().Elem()))
	}
	switch target := reflect.Indirect(v); {
	case isProto && isAllJSON:
		return protoFromJSON(data, v.Interface().(proto.Message))
	case isProto:
		return proto.Unmarshal(data, v.Interface().(proto.Message))
	case target.Type() == reflect.TypeFor[[]byte]():
		target.SetBytes(data)
	case target.Kind() == reflect.String && (!isAllJSON || !bytes.HasPrefix(data, []byte(`"`))):
		target.SetString(string(data))
	default:
		decoder := json.NewDecoder(bytes.NewReader(data))
		decoder.DisallowUnknownFields()
		return decoder.Decode(into)
	}
	return nil
}

func (k *Kit) takeUntaken(at protocol.Address, reason string) {
	k.deadLetters = append(k.deadLetters, DeadLetter{Key: at.ID, Reason: at.Type.String() + ": " + reason})
}
