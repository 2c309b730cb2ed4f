package calls

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// delayedBy is the call of a function that gets one message, and sends another one with a delay of half a second.
func delayedBy(t *testing.T, got, sent []byte) *Call {
	later := protowire.AppendVarint(protowire.AppendTag(nil, 1, protowire.VarintType), 500)
	body := field(nil, 3, field(field(later, 2, protocol.AppendAddress(nil, functionAt("bob"))), 3, sent))
	b := inProcess(t, testModule(), func(context.Context, protocol.TypeName, []byte) ([]byte, error) { return field(nil, 100, body), nil })
	b.call(b.begin("ada", protocol.AppendInvocation(nil, nil, got)))
	return b.next()
}

func dated(millis int64) []byte {
	return protocol.WithDue(protocol.AppendTypedValue(nil, "test/v", nil), time.UnixMilli(millis))
}

func TestADateIsStoredAndItsHeaderIsNot(t *testing.T) {
	for name, c := range map[string]struct {
		got  []byte
		want time.Time
	}{
		"a new date":                         {dated(6000), time.UnixMilli(7000)},
		"one that an older worker delivered": {dated(7000), time.Time{}},
	} {
		a := delayedBy(t, c.got, dated(7000))
		if a.Err != nil {
			t.Fatal(a.Err)
		}
		d := a.Effects.Delayed[0]
		e, err := protocol.ParseEnvelope(d.Envelope)
		headers := metadataOf(e.Invocation)
		if err != nil || !d.Due.Equal(c.want) || d.Delay != 500*time.Millisecond || len(headers) != 1 || timeOf(e.Invocation).UnixMilli() != 7000 {
			t.Errorf("%s: due at %v or after %v, with the headers %s: %v", name, d.Due, d.Delay, headers, err)
		}
	}
}

func TestAnAnswerWithAMalformedDateIsRefused(t *testing.T) {
	a := delayedBy(t, dated(1), dated(-1))
	if !errors.Is(a.Err, ErrRefused) || !strings.Contains(a.Err.Error(), `delayed message to test/f/bob: header statefun.kafka/due is "-1"`) {
		t.Errorf("the error is %v", a.Err)
	}
}

func TestByArrivalTheHeaderOfADelayFromTheClockIsOnlyRemoved(t *testing.T) {
	plain := protocol.AppendTypedValue(nil, "test/v", nil)
	a := delayedBy(t, plain, protocol.AppendMetadata(plain, protocol.KafkaHeader{Key: protocol.FromClockKey, Value: []byte("1")}))
	if a.Err != nil {
		t.Fatal(a.Err)
	}
	if d := a.Effects.Delayed[0]; !d.Due.IsZero() || d.Delay != 500*time.Millisecond || strings.Contains(string(d.Envelope), protocol.FromClockKey) {
		t.Errorf("%q is due at %v or after %v", d.Envelope, d.Due, d.Delay)
	}
}
