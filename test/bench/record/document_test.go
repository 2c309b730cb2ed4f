package record

import (
	"encoding/json"
	"testing"
)

func TestADocumentCountsAndStaysJSONOf200Bytes(t *testing.T) {
	var state []byte
	for want := int64(1); want <= 120; want++ {
		var count int64
		state, count = CountIn(state, ID(7))
		if count != want || len(state) != 200 || !json.Valid(state) {
			t.Fatalf("call %d has the count %d and the state %s", want, count, state)
		}
	}
}
