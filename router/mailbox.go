package router

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// A record of the mailbox topic:
//
//	key    the target's id, so that its partition is the one Kafka's default partitioner gives it
//	value  the stored envelope
//	header "delayed", without a value, if it is a delayed message whose time has come
//	header "t", last, with the message's time in 8 bytes, unless the record's timestamp will do. Likewise

const (
	delayedHeader = "delayed"
	timeHeader    = "t"
)

// timeHeaderOf returns the header for a time in milliseconds.
func timeHeaderOf(millis int64) kgo.RecordHeader {
	return kgo.RecordHeader{Key: timeHeader, Value: binary.BigEndian.AppendUint64(nil, uint64(millis))}
}

// TimeOf returns the time of the message in a record of the mailbox.
func TimeOf(r *kgo.Record) int64 {
	if n := len(r.Headers) - 1; n >= 0 && r.Headers[n].Key == timeHeader && len(r.Headers[n].Value) == 8 {
		return int64(binary.BigEndian.Uint64(r.Headers[n].Value))
	}
	return max(r.Timestamp.UnixMilli(), 0)
}

// IsDelayed reports whether a record of the mailbox has a delayed message. After a take-over, its receiver reads the mailbox and the ingress topics in any
// order, and has to keep the message behind the earlier records itself.
func IsDelayed(r *kgo.Record) bool { return len(r.Headers) > 0 && r.Headers[0].Key == delayedHeader }

// Encode returns the mailbox record of e. Its partition is Partition(e.Target.ID, n).
func Encode(e protocol.Envelope) (key, value []byte) {
	value = make([]byte, 0, protocol.SizeEnvelope(e.Target, len(e.Invocation)))
	return []byte(e.Target.ID), protocol.AppendEnvelope(value, e)
}

// Decode reads the value of a mailbox record. The envelope is a copy: a view would hold on to the whole
// fetch that the record came in.
func Decode(value []byte) (protocol.Envelope, error) {
	e, err := protocol.ParseEnvelope(value)
	if err != nil {
		return protocol.Envelope{}, fmt.Errorf("decode mailbox record: %w", err)
	}
	e.Invocation = bytes.Clone(e.Invocation)
	return e, nil
}
