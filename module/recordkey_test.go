package module

import (
	"strings"
	"testing"
)

// connectRow returns a row of Kafka Connect whose field id is a decimal.
func connectRow(id string) []byte {
	return []byte(`{"schema":{"type":"struct","fields":[{"field":"id","type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"0"}}]},` +
		`"payload":{"id":"` + id + `"}}`)
}

func TestADecimalInAKeyOfConnectIsItsDigitsOnlyOnRequest(t *testing.T) {
	for format, want := range map[KeyFormat]string{KeyConnectJSON: "BM4=", KeyConnectDecimals: "1230"} {
		if id, err := format.ID(connectRow("BM4=")); id != want || err != nil {
			t.Errorf("%s: %s %v, want %s", format, id, err, want)
		}
	}
	if _, err := KeyConnectDecimals.ID(connectRow("?")); err == nil || !strings.Contains(err.Error(), "field id") {
		t.Error(err)
	}
}
