package rescale

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/router"
)

func TestAnUnreadDelayedMessageStaysDelayed(t *testing.T) {
	_, value := router.Encode(protocol.Envelope{Target: protocol.Address{Type: protocol.TypeName{Namespace: "t", Name: "f"}, ID: "a"}, Invocation: []byte("m")})
	rows, err := new(source).unread([]*kgo.Record{{Offset: 7, Value: value}, {Offset: 8, Value: value, Headers: []kgo.RecordHeader{{Key: "delayed"}}}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	for i, kind := range []byte{state.KindPending, state.KindTimer} {
		if offset, unread, err := unreadOffset(rows[i].Key); rows[i].Key[0] != kind || !unread || offset != int64(7+i) || err != nil {
			t.Errorf("row %d is of kind %c and offset %d, unread: %v, %v", i, rows[i].Key[0], offset, unread, err)
		}
	}
	if timer, err := state.ParseTimer(rows[1].Value); err != nil || timer.Sender != "a" {
		t.Errorf("the timer does not go to the partition of its receiver: %+v, %v", timer, err)
	}
}
