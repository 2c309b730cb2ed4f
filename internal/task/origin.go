package task

import (
	"unique"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/protofield"
)

// A Place is where an ingress record lies.
type Place struct {
	Topic     string
	Partition int32
	Offset    int64
}

// Origin is the ingress record that a message was. Its leader epoch tells it from a record that takes
// its place after Kafka has cut the log, which a database has to know if the message ends in a batch.
type Origin struct {
	Topic     string
	Partition int32
	epoch     uint32 // the leader epoch plus one, so that zero means UnknownEpoch
	Offset    int64
}

// Place is where the record lies or lay.
func (o Origin) Place() Place { return Place{o.Topic, o.Partition, o.Offset} }

// PlaceOf is the place of an origin that may be nil.
func PlaceOf(o *Origin) *Place {
	if o == nil {
		return nil
	}
	return new(o.Place())
}

// Epoch is the leader epoch of the record, or UnknownEpoch if the message was stored without one.
func (o Origin) Epoch() int32 { return int32(o.epoch) - 1 }

// In returns the origin with a leader epoch.
func (o Origin) In(epoch int32) Origin {
	o.epoch = uint32(max(epoch, UnknownEpoch) + 1)
	return o
}

// A message that leaves its source, for a pending row or for another partition, takes its origin along in a field behind its
// Invocation. That message has no such field: versions that do not know it pass it on to the function, which skips it. This version
// takes it off when it reads the message.
//
//	1000 origin: 1 topic, 2 partition, 3 offset, 4 leader epoch plus one
const originField protowire.Number = 1000

// originBytes bounds an origin with the name of the function, which a row has twice. A record of the changelog has 1,024 bytes for
// what is neither invocation nor id (recordsize.RowOverhead); an origin that might take more is left out.
const originBytes = 900

// Origin returns where a record of the source lies, nil if the source has messages between functions.
func (s *Source) Origin(offset int64) *Origin {
	if !s.Ingress {
		return nil
	}
	o := s.origin(offset)
	return &o
}

func (s *Source) origin(offset int64) Origin {
	return Origin{Topic: s.Topic, Partition: s.Partition, Offset: offset}.In(s.epochOf(offset))
}

// AppendTo returns a message that has the origin behind its Invocation, which is copied. A nil origin changes nothing.
func (o *Origin) AppendTo(e protocol.Envelope) protocol.Envelope {
	if size := o.size(e.Target.Type); size > 0 {
		e.Invocation = o.append(append(make([]byte, 0, len(e.Invocation)+size), e.Invocation...), e.Target.Type)
	}
	return e
}

// size is the number of bytes that append appends for a message of the function.
func (o *Origin) size(fn protocol.TypeName) int {
	if o == nil {
		return 0
	}
	size := protowire.SizeTag(originField) + protowire.SizeBytes(o.contentSize())
	if size+2*(len(fn.Namespace)+len(fn.Name)) > originBytes {
		return 0
	}
	return size
}

func (o *Origin) contentSize() int {
	size := 3 + protowire.SizeBytes(len(o.Topic)) + protowire.SizeVarint(uint64(o.Partition)) + protowire.SizeVarint(uint64(o.Offset))
	if o.epoch > 0 {
		size += 1 + protowire.SizeVarint(uint64(o.epoch))
	}
	return size
}

func (o *Origin) append(dst []byte, fn protocol.TypeName) []byte {
	if o.size(fn) == 0 {
		return dst
	}
	dst = protowire.AppendTag(dst, originField, protowire.BytesType)
	dst = protowire.AppendVarint(dst, uint64(o.contentSize()))
	dst = protowire.AppendString(protowire.AppendTag(dst, 1, protowire.BytesType), o.Topic)
	dst = protowire.AppendVarint(protowire.AppendTag(dst, 2, protowire.VarintType), uint64(o.Partition))
	dst = protowire.AppendVarint(protowire.AppendTag(dst, 3, protowire.VarintType), uint64(o.Offset))
	if o.epoch == 0 {
		return dst
	}
	return protowire.AppendVarint(protowire.AppendTag(dst, 4, protowire.VarintType), uint64(o.epoch))
}

// CutOrigin takes the origin off an Invocation that has one behind it.
func CutOrigin(invocation []byte) ([]byte, *Origin) {
	content, end := findOrigin(invocation)
	if content == nil {
		return invocation, nil
	}
	return invocation[:end:end], parseOrigin(content)
}

// findOrigin finds the origin behind an Invocation, which ends at end; nil: there is none.
func findOrigin(invocation []byte) (content []byte, end int) {
	for rest := invocation; len(rest) > 0; {
		f, next, err := protofield.Next(rest)
		if err != nil {
			return nil, 0
		}
		if f.IsBytes(originField) && len(next) == 0 {
			return f.Value, len(invocation) - len(rest)
		}
		rest = next
	}
	return nil, 0
}

// parseOrigin reads the content of the field; nil if a part is missing.
func parseOrigin(b []byte) *Origin {
	var o Origin
	for len(b) > 0 {
		f, rest, err := protofield.Next(b)
		switch {
		case err != nil:
			return nil
		case f.IsBytes(1):
			o.Topic = unique.Make(string(f.Value)).Value() // the messages of a topic share its name
		case f.IsVarint(2):
			o.Partition = int32(f.Varint())
		case f.IsVarint(3):
			o.Offset = int64(f.Varint())
		case f.IsVarint(4):
			o.epoch = uint32(f.Varint())
		}
		b = rest
	}
	if o.Topic == "" {
		return nil
	}
	return &o
}
