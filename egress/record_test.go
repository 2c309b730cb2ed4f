package egress

import (
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/encoding/protowire"
	"pgregory.net/rapid"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
	_ "github.com/statefun-kafka/statefun-kafka/test/harness/seed"
)

func field(num protowire.Number, value string) []byte {
	return protowire.AppendString(protowire.AppendTag(nil, num, protowire.BytesType), value)
}

func message(typename string, fields ...[]byte) protocol.EgressMessage {
	var record []byte
	for _, f := range fields {
		record = append(record, f...)
	}
	return protocol.EgressMessage{
		Egress:   protocol.TypeName{Namespace: "app", Name: "out"},
		Argument: protocol.AppendTypedValue(nil, typename, record),
	}
}

func TestAMessageBecomesARecord(t *testing.T) {
	key, value, topic := field(1, "k"), field(2, "v"), field(3, "greetings")
	header := func(parts ...string) []byte { return field(4, strings.Join(parts, "")) }
	present := string(protowire.AppendVarint(protowire.AppendTag(nil, 3, protowire.VarintType), 1))
	tests := []struct {
		name string
		in   [][]byte
		want *kgo.Record
	}{
		{"key and value", [][]byte{key, value, topic}, &kgo.Record{Topic: "greetings", Key: []byte("k"), Value: []byte("v")}},
		{"an empty key is no key", [][]byte{field(1, ""), value, topic}, &kgo.Record{Topic: "greetings", Value: []byte("v")}},
		{"no value is an empty one, not a tombstone", [][]byte{key, topic}, &kgo.Record{Topic: "greetings", Key: []byte("k"), Value: []byte{}}},
		{
			"headers of the fork, one of them null",
			[][]byte{topic, header(string(field(1, "a")), string(field(2, "1")), present), header(string(field(1, "n")))},
			&kgo.Record{Topic: "greetings", Value: []byte{}, Headers: []kgo.RecordHeader{{Key: "a", Value: []byte("1")}, {Key: "n"}}},
		},
		{
			"the header that is the timestamp",
			[][]byte{topic, header(string(field(1, "statefun.kafka/timestamp")), string(field(2, "1795000000123")), present)},
			&kgo.Record{Topic: "greetings", Value: []byte{}, Headers: []kgo.RecordHeader{}, Timestamp: time.UnixMilli(1_795_000_000_123)},
		},
		{
			"headers that tell where another record lies are left out",
			[][]byte{topic, header(string(field(1, "statefun.kafka/topic")), string(field(2, "in")), present), header(string(field(1, "a")), string(field(2, "1")), present),
				header(string(field(1, "statefun.kafka/schema")), string(field(2, "Paid")), present),
				header(string(field(1, "statefun.kafka/partition")), string(field(2, "3")), present), header(string(field(1, "statefun.kafka/offset")), string(field(2, "41")), present)},
			&kgo.Record{Topic: "greetings", Value: []byte{}, Headers: []kgo.RecordHeader{{Key: "a", Value: []byte("1")}}},
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			got, err := encode(message(protocol.KafkaProducerRecordType, test.in...), "")
			if err != nil || !reflect.DeepEqual(got, test.want) {
				t.Errorf("%+v, %v; want %+v", got, err, test.want)
			}
		})
	}
}

func TestAMessageThatIsNoRecordIsRefusedByName(t *testing.T) {
	const right = protocol.KafkaProducerRecordType
	tests := []struct {
		name string
		in   protocol.EgressMessage
		want string
	}{
		{"another type", message("io.statefun.types/string", field(3, "t")), `not "io.statefun.types/string"`},
		{"a type that ends like that of 2.x", message("type.googleapis.com/x.org.apache.flink.statefun.flink.io.KafkaProducerRecord", field(3, "t")), "takes values of type"},
		{"no topic", message(right, field(1, "k")), "names no topic"},
		{"an illegal topic", message(right, field(3, "a b")), `"a b" is not a legal topic name`},
		{"a topic of 250 characters", message(right, field(3, strings.Repeat("a", 250))), "not a legal topic name"},
		{"a topic that is a folder", message(right, field(3, "..")), "not a legal topic name"},
		{"a key that is not UTF-8", message(right, field(1, "\xff"), field(3, "t")), "UTF-8"},
		{"bytes that are no record", message(right, []byte{0x0a, 9}), "parse KafkaProducerRecord"},
		{"no argument", protocol.EgressMessage{Egress: protocol.TypeName{Namespace: "app", Name: "out"}}, "takes values of type"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			got, err := encode(test.in, "")
			if err == nil || !strings.Contains(err.Error(), test.want) || !strings.Contains(err.Error(), "egress app/out") {
				t.Errorf("%+v, %v; want an error with %q", got, err, test.want)
			}
		})
	}
	if _, err := encode(message(right, field(3, strings.Repeat("a", 249))), ""); err != nil {
		t.Errorf("a topic of 249 characters: %v", err)
	}
}

func TestPartitionIsKafkasForKeysAndTheSaltsForNone(t *testing.T) {
	kafka := kgo.StickyKeyPartitioner(nil).ForTopic("t")
	rapid.Check(t, func(t *rapid.T) {
		key := append([]byte{}, rapid.SliceOfN(rapid.Byte(), 0, 40).Draw(t, "key")...)
		n := rapid.IntRange(1, 1000).Draw(t, "n")
		salt := rapid.Uint32().Draw(t, "salt")
		if got, want := Partition(key, int32(n), salt), kafka.Partition(&kgo.Record{Key: key}, n); got != int32(want) {
			t.Fatalf("%q of %d: %d, want %d", key, n, got, want)
		}
		if got := Partition(nil, int32(n), salt); got != int32(salt%uint32(n)) {
			t.Fatalf("no key of %d: %d", n, got)
		}
	})
}

// Kafka's Java producer takes a value of 1,048,489 bytes with its default of max.request.size, and not one byte more: 61 bytes
// are the batch's, 21 the head of the record, 1 is for the absent key, 3 are for the value's length, 1 for the number of headers.
func TestRequestSizeIsThatOfTheJavaProducer(t *testing.T) {
	for size, fits := range map[int]bool{1_048_489: true, 1_048_490: false} {
		if why := CheckRequest(&kgo.Record{Value: make([]byte, size)}); (why == nil) != fits {
			t.Errorf("a value of %d bytes: %v", size, why)
		}
	}
}

func FuzzEncode(f *testing.F) {
	f.Add(message(protocol.KafkaProducerRecordType, field(1, "k"), field(2, "v"), field(3, "t")).Argument)
	f.Add(message(protocol.KafkaProducerRecordType, field(4, "")).Argument)
	f.Fuzz(func(t *testing.T, argument []byte) {
		r, err := encode(protocol.EgressMessage{Argument: argument}, "")
		if err == nil && (protocol.CheckTopic(r.Topic) != nil || r.Value == nil || r.Key != nil && len(r.Key) == 0) {
			t.Fatalf("%+v", r)
		}
	})
}

func TestARecordOfA2xFunctionIsTakenWhateverItsTypeURLBeginsWith(t *testing.T) {
	for _, prefix := range []string{"type.googleapis.com", "com.googleapis", "", "a/b"} {
		r, err := encode(message(prefix+"/org.apache.flink.statefun.flink.io.KafkaProducerRecord", field(1, "k"), field(2, "v"), field(3, "t")), "")
		if err != nil || string(r.Key) != "k" || string(r.Value) != "v" || r.Topic != "t" {
			t.Errorf("%q: %+v, %v", prefix, r, err)
		}
	}
}

func TestTheKeyIsWrittenInTheFormatOfTheEgress(t *testing.T) {
	right := protocol.KafkaProducerRecordType
	for _, test := range []struct {
		format module.KeyFormat
		text   string
		want   string
	}{{module.KeyLong, "200", "\x00\x00\x00\x00\x00\x00\x00\xc8"}, {module.KeyInt, "-1", "\xff\xff\xff\xff"}, {module.KeyHex, "00fF", "\x00\xff"}, {module.KeyText, "é", "é"}} {
		r, err := encode(message(right, field(1, test.text), field(3, "t")), test.format)
		if err != nil || string(r.Key) != test.want {
			t.Errorf("%s %q: %v, %v", test.format, test.text, r, err)
		}
	}
	_, err := encode(message(right, field(1, "bob"), field(3, "t")), module.KeyLong)
	var why *Refusal
	if !errors.As(err, &why) || why.Reason != InvalidRecord || !strings.Contains(err.Error(), `"bob" is not a whole number`) || why.Fixable() {
		t.Error(err)
	}
	if r, err := encode(message(right, field(3, "t")), module.KeyLong); err != nil || r.Key != nil {
		t.Errorf("no key became %v, %v", r, err)
	}
}

func encode(m protocol.EgressMessage, format module.KeyFormat) (*kgo.Record, error) {
	r := &kgo.Record{}
	if err := Encode(r, m, format); err != nil {
		return nil, err
	}
	return r, nil
}

func TestAPlainRecordBecomesWhatItsEncodingDoes(t *testing.T) {
	value := rapid.SampledFrom([][]byte{nil, {}, []byte("12"), []byte("v")})
	rapid.Check(t, func(t *rapid.T) {
		p := protocol.KafkaProducerRecord{Topic: rapid.SampledFrom([]string{"t", "t", "no topic"}).Draw(t, "topic"),
			Key: rapid.SampledFrom([]string{"", "k"}).Draw(t, "key"), Value: value.Draw(t, "value")}
		for _, key := range rapid.SliceOfN(rapid.SampledFrom([]string{"", "h", protocol.TimestampKey, protocol.IDKey}), 0, 3).Draw(t, "headers") {
			p.Headers = append(p.Headers, protocol.KafkaHeader{Key: key, Value: value.Draw(t, "header")})
		}
		var answer protocol.Answer
		*protocol.AddRecord(&answer, protocol.TypeName{Namespace: "app", Name: "out"}) = p
		plain := answer.Egresses[0]
		var got, want kgo.Record
		gotErr, wantErr := Encode(&got, plain, ""), Encode(&want, protocol.EgressMessage{Egress: plain.Egress, Argument: protocol.ArgumentOf(&plain)}, "")
		if !reflect.DeepEqual(got, want) || !reflect.DeepEqual(gotErr, wantErr) {
			t.Fatalf("got %+v, %v, want %+v, %v", got, gotErr, want, wantErr)
		}
	})
}
