package python

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/connectjson"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/schemas"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
)

const (
	orderProto = `syntax = "proto3";
import "google/protobuf/timestamp.proto"; import "google/protobuf/duration.proto"; import "google/protobuf/wrappers.proto";
import "google/protobuf/struct.proto"; import "google/type/date.proto";
message Order {
  enum Status { NEW = 0; PAID = 1; }
  message Line { string sku = 1; sint64 unit_cents = 2; }
  string order_id = 1; uint64 total_cents = 2; Status status = 3; repeated Line order_lines = 4; map<int64, Line> by_number = 5;
  map<bool, fixed64> by_flag = 6; bytes raw_data = 7; double upper_limit = 8; google.protobuf.Timestamp created_at = 9;
  google.protobuf.Duration time_left = 10; google.protobuf.Int64Value gift_cents = 11; optional string gift_note = 12;
  google.protobuf.Struct more_data = 13; google.type.Date due_on = 14; int64 address_line_2 = 15;
}`
	protoOrder = `{"order_id":"o-1","total_cents":"18446744073709551615","status":"PAID","order_lines":[{"sku":"tea","unit_cents":-450}],
"by_number":{"-7":{"sku":"milk"}},"by_flag":{"true":9007199254740993},"raw_data":"+/8=","upper_limit":"Infinity",
"created_at":"2026-12-31T23:59:59.999999999Z","time_left":"-1.5s","gift_cents":5,"more_data":{"aB":1.5},
"due_on":{"year":2026,"month":2,"day":1},"address_line_2":2}`

	paymentAvro = `{"type":"record","name":"Payment","namespace":"shop","fields":[
{"name":"paymentId","type":{"type":"string","logicalType":"uuid"}},
{"name":"amount","type":{"type":"bytes","logicalType":"decimal","precision":30,"scale":2}},
{"name":"dueOn","type":{"type":"int","logicalType":"date"}},
{"name":"cutOff","type":{"type":"int","logicalType":"time-millis"}},
{"name":"paidAt","type":["null",{"type":"long","logicalType":"timestamp-nanos"}]},
{"name":"status","type":{"type":"enum","name":"Status","symbols":["NEW","PAID"]}},
{"name":"lowest","type":"float"},
{"name":"remarks","type":{"type":"array","items":["Status","string"]}},
{"name":"events","type":{"type":"array","items":[
  {"type":"record","name":"Paid","fields":[{"name":"cents","type":"long"}]},
  {"type":"record","name":"Refunded","fields":[{"name":"cents","type":"long"}]},
  {"type":"record","name":"Held","fields":[{"name":"heldBy","type":"string"}]}]}}]}`
	avroPayment = `{"paymentId":"00000000-0000-0000-0000-000000000007","amount":"1234567890123456789012.30","dueOn":"2026-02-01",
"cutOff":"04:15:00.000","paidAt":"2026-12-31T23:59:59.999999999Z","status":"PAID","lowest":"-Infinity","remarks":[{"string":"NEW"},"late"],
"events":[{"shop.Refunded":{"cents":5}},{"shop.Paid":{"cents":6}},{"shop.Held":{"heldBy":"ada"}}]}`

	connectRow = `{"schema":{"type":"struct","fields":[{"field":"ROW_ID","type":"int64"},
{"field":"PRICE","type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}},
{"field":"NAMES","type":"map","keys":{"type":"int32"},"values":{"type":"string"}},{"field":"__deleted","type":"string"}]},
"payload":{"ROW_ID":9007199254740993,"PRICE":"B8Y=","NAMES":[[1,"a"]],"__deleted":"false"}}`
)

// The classes and the values that they must get are in testdata/decoded.py.
func TestPythonReadsWhatTheWorkersDecodersWrite(t *testing.T) {
	row, err := connectjson.Data([]byte(connectRow), 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	messages, err := json.Marshal(map[string]string{
		"Order":   decoded(t, schemas.Protobuf, orderProto, protoOrder),
		"Payment": decoded(t, schemas.Avro, paymentAvro, avroPayment),
		"Row":     string(row),
	})
	if err != nil {
		t.Fatal(err)
	}
	interpreter, err := sdks.PythonTools(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), interpreter, "-B", "testdata/decoded.py")
	cmd.Env = append(os.Environ(), "PYTHONPATH=../../python/src")
	cmd.Stdin = bytes.NewReader(messages)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// decoded is the JSON that a function gets for a record with the value.
func decoded(t *testing.T, format schemas.Format, text, value string) string {
	t.Helper()
	schema, err := schemas.Parse(format, text, nil)
	if err != nil {
		t.Fatal(err)
	}
	record, err := schema.Encode(nil, []byte(value), "")
	if err != nil {
		t.Fatal(err)
	}
	message, _, err := schema.Decode(nil, record, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	return string(message)
}
