package statefuntest_test

import (
	"encoding/json"
	"errors"
	"math"
	"reflect"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/connectjson"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/schemas"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

// received is what a function reads from a message with this JSON.
func received[T any](t *testing.T, text []byte) (got T, err error) {
	t.Helper()
	const reader statefun.TypeName = "test/reader"
	typ := statefun.JSON[T]("test/Order")
	h := statefuntest.New(t, statefun.Function{Type: reader, Invoke: statefun.ByType(statefun.On(typ, func(_ *statefun.Context, value T) error {
		got = value
		return nil
	}))})
	err = h.Try(reader.At("x"), statefun.Encoded(typ.Name(), text))
	return got, err
}

// arrives writes a record with a schema, and checks what a function reads from the JSON that the worker's decoder makes of it.
func arrives[T any](t *testing.T, format schemas.Format, schema, record string, want T) {
	t.Helper()
	s, err := schemas.Parse(format, schema, nil)
	if err != nil {
		t.Fatal(err)
	}
	value, err := s.Encode(nil, []byte(record), "")
	if err != nil {
		t.Fatal(err)
	}
	decoded, _, err := s.Decode(nil, value, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := received[T](t, decoded); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%s\ngives %+v, %v\nnot   %+v", decoded, got, err, want)
	}
}

var placed = time.Date(2026, 2, 1, 4, 15, 0, 123456000, time.UTC)

func TestAFunctionReadsWhatTheProtobufDecoderWrites(t *testing.T) {
	type line struct {
		UnitCents int64 `json:"unit_cents"`
	}
	type order struct {
		OrderID    string `json:"order_id"`
		TotalCents int64
		Serial     uint64
		UserName   string `json:"user_name"`
		Username   string `json:"username"`
		Limit      float32
		Status     string
		Photo      []byte
		Lines      []line `json:"line_items"`
		ByID       map[int64]uint64
		ByFlag     map[bool]string
		PlacedAt   time.Time     `json:"placed_at"`
		KeepFor    time.Duration `json:"keep_for"`
		Tip, NoTip *int64
		Extra      map[string]any
	}
	arrives(t, schemas.Protobuf, `syntax = "proto3";
		import "google/protobuf/timestamp.proto"; import "google/protobuf/duration.proto";
		import "google/protobuf/wrappers.proto"; import "google/protobuf/struct.proto";
		message Order {
			string order_id = 1; sint64 total_cents = 2; fixed64 serial = 3; string user_name = 4; string username = 5; float limit = 6;
			Status status = 7; bytes photo = 8; repeated Line line_items = 9; map<int64, uint64> by_id = 10; map<bool, string> by_flag = 11;
			google.protobuf.Timestamp placed_at = 12; google.protobuf.Duration keep_for = 13;
			google.protobuf.Int64Value tip = 14; google.protobuf.Int64Value no_tip = 15; google.protobuf.Struct extra = 16;
			enum Status { NEW = 0; PAID = 1; }
			message Line { int64 unit_cents = 1; }
		}`,
		`{"order_id":"o-1","total_cents":"-9007199254740993","serial":"18446744073709551615","user_name":"Ada L.","username":"ada",
		"limit":"Infinity","status":"PAID","photo":"+/8=","line_items":[{"unit_cents":5}],"by_id":{"-1":2},"by_flag":{"true":"yes"},
		"placed_at":"2026-02-01T04:15:00.123456Z","keep_for":"90.000000001s","tip":3,"extra":{"a_b":[1]}}`,
		order{"o-1", -(1<<53 + 1), math.MaxUint64, "Ada L.", "ada", float32(math.Inf(1)), "PAID", []byte{251, 255}, []line{{5}},
			map[int64]uint64{-1: 2}, map[bool]string{true: "yes"}, placed, 90*time.Second + 1, new(int64(3)), nil, map[string]any{"a_b": []any{1.0}}})
}

func TestAFunctionReadsWhatTheAvroDecoderWrites(t *testing.T) {
	type order struct {
		OrderID                int64
		Limit, Price           float64
		Exact                  json.Number
		PlacedAt, LocalAt, Day time.Time
		OpensAt                time.Duration
		Digest                 [2]byte
		Note                   *string
		Counts                 map[string]int
	}
	const decimal = `{"type":"bytes","logicalType":"decimal","precision":30,"scale":2}`
	arrives(t, schemas.Avro, `{"type":"record","name":"Order","fields":[
		{"name":"order_id","type":"long"}, {"name":"limit","type":"double"}, {"name":"price","type":`+decimal+`}, {"name":"exact","type":`+decimal+`},
		{"name":"placed_at","type":{"type":"long","logicalType":"timestamp-micros"}},
		{"name":"local_at","type":{"type":"long","logicalType":"local-timestamp-micros"}},
		{"name":"day","type":{"type":"int","logicalType":"date"}}, {"name":"opens_at","type":{"type":"int","logicalType":"time-millis"}},
		{"name":"digest","type":{"type":"fixed","name":"Digest","size":2}}, {"name":"note","type":["null","string"]},
		{"name":"counts","type":["null",{"type":"map","values":"int"}]}]}`,
		`{"order_id":9007199254740993,"limit":"-Infinity","price":"19.90","exact":"1234567890123456789012.34","placed_at":"2026-02-01T04:15:00.123456Z",
		"local_at":"2026-02-01T04:15:00.123456","day":"2026-02-01","opens_at":"08:30:00.000","digest":"aGk=","note":null,"counts":{"tea":2}}`,
		order{1<<53 + 1, math.Inf(-1), 19.9, "1234567890123456789012.34", placed, placed, placed.Truncate(24 * time.Hour), 510 * time.Minute,
			[2]byte{'h', 'i'}, nil, map[string]int{"tea": 2}})
}

func TestAFunctionReadsWhatConnectsJSONBecomes(t *testing.T) {
	decoded, err := connectjson.Data([]byte(`{"schema":{"type":"struct","fields":[{"field":"ORDER_ID","type":"int64"},
		{"field":"NET_TOTAL","type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}}]},
		"payload":{"ORDER_ID":9007199254740993,"NET_TOTAL":"B8Y="}}`), 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	type order struct {
		OrderID  int64
		NetTotal float64
	}
	if got, err := received[order](t, decoded); err != nil || got != (order{1<<53 + 1, 19.9}) {
		t.Errorf("%s gives %+v, %v", decoded, got, err)
	}
}

func TestAnInvalidMessageNamesItsField(t *testing.T) {
	_, err := received[struct{ Lines []struct{ Cents int } }](t, []byte(`{"lines":[{"cents":1.0},{"cents":1.5}]}`))
	invalid, is := errors.AsType[*statefun.InvalidMessageError](err)
	if !is || invalid.Error() != "invalid message: field lines[1].cents: 1.5 is not a whole number" {
		t.Errorf("the error is %v", err)
	}
}

// A state may have had a field order_id once, and a field orderId with another meaning now.
func TestAStateIsReadAsEncodingJSONReadsIt(t *testing.T) {
	got, err := statefun.JSON[struct{ OrderID int }]("test/Order").Decode([]byte(`{"order_id":7}`))
	if err != nil || got.OrderID != 0 {
		t.Errorf("%+v, %v", got, err)
	}
}
