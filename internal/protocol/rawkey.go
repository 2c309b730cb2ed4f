package protocol

import (
	"bytes"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/protofield"
)

// A RawKey has all that is needed to decode the key of a record later, on any worker. It is stored as
// the value of UnreadKey, at which SDKs do not look.
type RawKey struct {
	Registry, Subject string
	Key               []byte
	Header            []byte // the record's header with the id of the schema; nil: Key begins with it
}

// Encode returns the value of UnreadKey, a protobuf message with the fields in their order.
func (k *RawKey) Encode() []byte {
	b := appendBytes(appendText(appendText(nil, 1, k.Registry), 2, k.Subject), 3, k.Key)
	if k.Header != nil {
		b = appendBytes(b, 4, k.Header)
	}
	return b
}

// RawKeyOf returns the key that the Invocation of a record still lacks. A function's message has no
// key, even if it is a record that was passed on.
func RawKeyOf(invocation []byte) (k RawKey, found bool) {
	if HasCaller(invocation) || !bytes.Contains(invocation, []byte(UnreadKey)) { // Most are spared the parsing.
		return k, false
	}
	_, argument, _ := ParseInvocation(invocation) // What cannot be read has no key.
	for b := MetadataValue(argument, UnreadKey); len(b) > 0; {
		f, rest, err := protofield.Next(b)
		switch {
		case err != nil:
			return k, false
		case f.IsBytes(1):
			k.Registry = string(f.Value)
		case f.IsBytes(2):
			k.Subject = string(f.Value)
		case f.IsBytes(3):
			k.Key, found = f.Value, true
		case f.IsBytes(4):
			k.Header = f.Value
		}
		b = rest
	}
	return k, found
}

// WithRecordKey returns a copy of an Invocation in which RawKeyOf has found a key, with RecordKey in
// place of UnreadKey, and without its trace. The text is nil for a key that does not fit its format.
func WithRecordKey(invocation, text []byte) []byte {
	_, argument, _ := ParseInvocation(invocation)
	return AppendInvocation(nil, nil, WithoutMetadata(argument, UnreadKey), KafkaHeader{Key: RecordKey, Value: text})
}
