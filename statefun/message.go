package statefun

import (
	"bytes"
	"fmt"
	"iter"
	"log/slog"
	"strings"
	"sync/atomic"
	"unsafe"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/protofield"
)

// A Message is what a function is called with. [Type.From] reads it.
type Message struct {
	typename, value []byte // views of whole
	whole           []byte // the encoded TypedValue
	hasHeaders      bool
	restored        bool         // by UnmarshalBinary, so it is not the message of the call
	logger          *slog.Logger // of the call, for warnings about the value; may be nil

	// copied is nil unless whole is memory of a worker in this process. Then it is the place for the first byte of the copy that own makes.
	copied *atomic.Pointer[byte]
}

// own makes the message a view of memory that the program may overwrite. A worker in the process needs its bytes again if the call fails,
// so code outside this package sees only a copy of them. The copy is made once, when it is first needed.
func (m *Message) own() {
	if m.copied == nil || len(m.whole) == 0 {
		return
	}
	if m.copied.Load() == nil {
		m.copied.CompareAndSwap(nil, &clone(m.whole)[0])
	}
	_, _ = m.parse(unsafe.Slice(m.copied.Load(), len(m.whole))) // it has been read before
	m.copied = nil
}

// followCopy is own if the copy exists. What the program has written into the copy then shows, as it does in a remote function.
func (m *Message) followCopy() {
	if m.copied != nil && m.copied.Load() != nil {
		m.own()
	}
}

// Type is the type of the message.
func (m Message) Type() TypeName { return TypeName(m.typename) }

// Bytes is the encoded value. It must not be changed.
func (m Message) Bytes() []byte {
	m.own()
	return m.value
}

// TypedValue is the message as something to be sent: it is passed on as it came, headers included.
func (m Message) TypedValue() TypedValue {
	m.followCopy()
	whole := m.whole
	if m.hasHeaders { // A runtime that knows no dates delivers their header, which would replace the delay of the next message.
		whole = protocol.WithoutMetadata(whole, protocol.DueKey)
	}
	return TypedValue{typename: TypeName(m.typename), whole: whole[:len(whole):len(whole)]}
}

// Headers are the headers that came with the message, in their order, with duplicates. There are none unless the
// ingress forwards those of its records, or the sender has set some. They are copies, so to keep one keeps no message.
func (m Message) Headers() []Header {
	var headers []Header
	for h := range m.metadata() {
		if !isReserved(h.Key) {
			headers = append(headers, Header{Key: strings.Clone(h.Key), Value: bytes.Clone(h.Value)})
		}
	}
	return headers
}

// Header is a copy of the value of the last header of that key, as Kafka has it.
func (m Message) Header(key string) (value []byte, found bool) {
	for h := range m.metadata() {
		if h.Key == key && !isReserved(key) {
			value, found = h.Value, true
		}
	}
	return bytes.Clone(value), found
}

// Origin tells where in Kafka the message's record lies, as far as the runtime forwards it.
func (m Message) Origin() Origin {
	o := Origin{Partition: -1, Offset: -1}
	for h := range m.metadata() {
		o.set(h)
	}
	return o
}

// UnmarshalBinary reads the protocol's TypedValue message. The Message is a view of b.
func (m *Message) UnmarshalBinary(b []byte) error {
	parsed, err := parseMessage(b)
	if err != nil {
		return fmt.Errorf("parse typed value: %w", err)
	}
	*m = parsed
	m.restored = true
	return nil
}

// invalid returns the error for a message that cannot be read. A restored message usually comes out of a state, and the message of the
// call is not to blame for it. Neither is it if a codec could not reach a service, such as a schema registry.
func (m Message) invalid(cause error) error {
	switch {
	case m.restored:
		return notInvalid(cause)
	case asInvalid(cause) != nil || isPassing(cause):
		return withoutNilPointers(cause)
	}
	return &InvalidMessageError{Err: cause}
}

// metadata goes over all headers, those of the runtime included. They have been read once before, without a fault.
// Their keys are views of the message, as their values are.
func (m Message) metadata() iter.Seq[Header] {
	return func(yield func(Header) bool) {
		var s protocol.Stamp
		for rest := m.whole; m.hasHeaders && len(rest) > 0; {
			if after, ok := s.Cut(rest); ok {
				if !yield(Header{timestampHeader, s.Timestamp}) || !yield(Header{topicHeader, s.Topic}) ||
					!yield(Header{partitionHeader, s.Partition}) || !yield(Header{offsetHeader, s.Offset}) {
					return
				}
				rest = after
				continue
			}
			var f protofield.Field
			var err error
			if f, rest, err = protofield.Next(rest); err != nil {
				return
			}
			if !f.IsBytes(headersField) {
				continue
			}
			if h, err := parseHeader(f.Value); err != nil || !yield(h) {
				return
			}
		}
	}
}

// parseMessage reads a TypedValue: 1 typename, 2 has_value, 3 value, 4 metadata. Whether there is a value is not
// asked, as in all SDKs: an absent one is empty.
func parseMessage(b []byte) (m Message, err error) {
	_, err = m.parse(b)
	return m, err
}

func (m *Message) parse(b []byte) (hasValue bool, err error) {
	var stamp protocol.Stamp
	for m.whole = b; len(b) > 0; {
		if b[0] == headerTag {
			if rest, ok := stamp.Cut(b); ok {
				m.hasHeaders, b = true, rest
				continue
			}
		}
		var f protofield.Field
		if f, b, err = protofield.Next(b); err != nil {
			return false, err
		}
		switch {
		case f.IsBytes(1):
			m.typename, err = f.Text()
		case f.IsVarint(2):
			hasValue = protowire.DecodeBool(f.Bits())
		case f.IsBytes(3):
			m.value = f.Value
		case f.IsBytes(headersField):
			m.hasHeaders = true
			_, err = parseHeader(f.Value)
		}
		if err != nil {
			return false, err
		}
	}
	return hasValue, nil
}
