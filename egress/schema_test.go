package egress

import (
	"context"
	"errors"
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/module"
)

// subjects writes the subject before the data, and refuses the value "bad".
type subjects struct{}

func (subjects) Key(_ context.Context, subject, id string) ([]byte, error) {
	return []byte(subject + ":" + id), nil
}

func (subjects) Value(_ context.Context, subject, _ string, json []byte) ([]byte, error) {
	if string(json) == "bad" {
		return nil, errors.New("no")
	}
	return []byte(subject + ":" + string(json)), nil
}

func TestARecordIsWrittenWithItsSchemasOrNotAtAll(t *testing.T) {
	e := &module.Egress{Format: module.Format{Key: module.KeyRegistry, Value: module.ValueRegistry}, KeySubject: "keys", ValueSubject: "{topic}-value"}
	given := func(value string) *kgo.Record {
		return &kgo.Record{Topic: "t", Key: []byte("k"), Value: []byte(value), Headers: []kgo.RecordHeader{{Key: "__value_schema_id"}, {Key: "own"}, {Key: "__key_schema_id"}}}
	}
	r := given("1")
	want := &kgo.Record{Topic: "t", Key: []byte("keys:k"), Value: []byte("t-value:1"), Headers: []kgo.RecordHeader{{Key: "own"}}}
	if err := WriteSchemas(t.Context(), r, e, subjects{}); err != nil || !reflect.DeepEqual(r, want) {
		t.Errorf("%+v, %v", r, err)
	}
	r = given("bad")
	if err := WriteSchemas(t.Context(), r, e, subjects{}); err == nil || err.Error() != "its value cannot be written: no" || !reflect.DeepEqual(r, given("bad")) {
		t.Errorf("%+v, %v", r, err)
	}
	r = &kgo.Record{Topic: "t", Key: []byte("k")}
	if err := WriteSchemas(t.Context(), r, e, subjects{}); err != nil || string(r.Key) != "keys:k" || r.Value != nil {
		t.Errorf("a tombstone: %+v, %v", r, err)
	}
	r = &kgo.Record{Topic: "t", Value: []byte("1")}
	if err := WriteSchemas(t.Context(), r, e, subjects{}); err != nil || r.Key != nil {
		t.Errorf("a record without a key: %+v, %v", r, err)
	}
}
