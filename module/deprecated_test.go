package module

import (
	"errors"
	"testing"
)

func TestTheDeprecatedNamesForKafkaConnectStillWork(t *testing.T) {
	row := connectRow("BM4=")
	if id, err := JSONKey(ConnectPayload(row)); id != "BM4=" || err != nil {
		t.Errorf("the id is %q: %v", id, err)
	}
	if data, err := ConnectData(row, 100); string(data) != `{"id":"1230"}` || err != nil {
		t.Errorf("the data is %s: %v", data, err)
	}
	if _, err := ConnectData(row, 1); !errors.Is(err, ErrConnectTooLarge) {
		t.Errorf("data above the limit: %v", err)
	}
}
