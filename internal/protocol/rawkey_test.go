package protocol

import (
	"reflect"
	"testing"
)

func TestOnlyARecordWithTheBytesOfItsKeyHasARawKey(t *testing.T) {
	want := RawKey{Registry: "main", Subject: "in-key", Key: []byte("\x04c1"), Header: []byte("\x00\x00\x00\x00\x02")}
	argument, unread := AppendTypedValue(nil, "a/b", []byte(UnreadKey)), KafkaHeader{Key: UnreadKey, Value: want.Encode()}
	if got, found := RawKeyOf(AppendInvocation(new(Trace).AppendTo(nil), nil, argument, unread)); !found || !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, %t", got, found)
	}
	for name, invocation := range map[string][]byte{
		"stored without a raw key": AppendInvocation(nil, nil, argument, KafkaHeader{Key: UnreadKey}),
		"passed on":                AppendInvocation(nil, &Address{ID: "a"}, argument, unread),
		"damaged":                  AppendInvocation(nil, nil, argument, KafkaHeader{Key: UnreadKey, Value: unread.Value[:len(unread.Value)-1]}),
		"without the header":       AppendInvocation(nil, nil, argument),
	} {
		if got, found := RawKeyOf(invocation); found {
			t.Errorf("a message %s has the key %q", name, got)
		}
	}
}
