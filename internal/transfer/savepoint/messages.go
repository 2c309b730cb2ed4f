package savepoint

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/protofield"
)

// elements visits those of a list: each has its length, and a comma behind it unless it is the last.
func elements(b []byte, visit func([]byte) error) error {
	for len(b) > 0 {
		element, rest, err := cutBlob(b)
		if err != nil {
			return err
		}
		if err := visit(element); err != nil {
			return err
		}
		if len(rest) > 0 && rest[0] != ',' {
			return errCut
		}
		b = rest[min(1, len(rest)):]
	}
	return nil
}

// envelope is a message as StateFun's runtime has it.
type envelope struct {
	source, target *protocol.Address
	class          string // of the payload
	payload        []byte
	token          string
}

// fields visits the fields of a Protobuf message that are bytes.
func fields(b []byte, visit func(n protowire.Number, value []byte) error) error {
	for len(b) > 0 {
		f, rest, err := protofield.Next(b)
		if err == nil && f.Type == protowire.BytesType {
			err = visit(f.Number, f.Value)
		}
		if err != nil {
			return err
		}
		b = rest
	}
	return nil
}

func parseEnvelope(b []byte) (e envelope, err error) {
	err = fields(b, func(n protowire.Number, value []byte) (err error) {
		switch n {
		case 1:
			e.source, err = parseAddress(value)
		case 2:
			e.target, err = parseAddress(value)
		case 3:
			return fields(value, func(n protowire.Number, value []byte) error {
				switch n {
				case 2:
					e.class = string(value)
				case 3:
					e.payload = value
				}
				return nil
			})
		case 10:
			e.token = string(value)
		}
		return err
	})
	return e, err
}

// parseAddress gives nil for that of an ingress, which has none.
func parseAddress(b []byte) (*protocol.Address, error) {
	a, err := protocol.ParseAddress(b)
	if err != nil || a == (protocol.Address{}) {
		return nil, err
	}
	return &a, nil
}

// message is the one of an envelope between functions.
func (e *envelope) message() (*Message, error) {
	if e.target == nil {
		return nil, errors.New("a message has no target")
	}
	invocation := protocol.AppendInvocation(nil, e.source, e.payload)
	var err error
	switch {
	case strings.HasSuffix(e.class, ".protobuf.Any"): // of StateFun 2.x
		invocation, err = protocol.TranslateInvocation(invocation)
	case e.class != "" && !strings.HasSuffix(e.class, ".TypedValue"):
		err = fmt.Errorf("a message to %s is a %s, which only functions inside Flink accept", e.target, e.class)
	}
	return &Message{Target: *e.target, Invocation: invocation}, err
}

// invocations visits those of a request to a function: field 100 is the batch, its field 3 an invocation.
func invocations(request []byte, visit func([]byte) error) error {
	return fields(request, func(n protowire.Number, batch []byte) error {
		if n != 100 {
			return nil
		}
		return fields(batch, func(n protowire.Number, invocation []byte) error {
			if n != 3 {
				return nil
			}
			return visit(invocation)
		})
	})
}

// inFlight shows the messages of a call that was not answered. They would have been sent again.
func inFlight(e *entry, v Visitor) error {
	if len(e.value) < 1 || e.value[0] != 0 { // the value is there
		return errCut
	}
	b, _, err := cutBlob(e.value[1:])
	if err != nil {
		return err
	}
	of, err := parseEnvelope(b)
	if err != nil {
		return err
	}
	if of.target == nil || !strings.HasSuffix(of.class, ".ToFunction") {
		return fmt.Errorf("an operation is a %s, which only functions inside Flink have", of.class)
	}
	return invocations(of.payload, func(invocation []byte) (err error) {
		if strings.Contains(of.class, oldPackage) {
			if invocation, err = protocol.TranslateInvocation(invocation); err != nil {
				return err
			}
		}
		return v.Message(&Message{Target: *of.target, Invocation: invocation})
	})
}

// delayed shows the messages that are to be sent at one time, which stands behind the id in the key.
func delayed(e *entry, v Visitor) error {
	if len(e.rest) != 8 {
		return errCut
	}
	at := time.UnixMilli(int64(binary.BigEndian.Uint64(e.rest)))
	return elements(e.value, func(b []byte) error {
		of, err := parseEnvelope(b)
		if err != nil {
			return err
		}
		m, err := of.message()
		if err != nil {
			return err
		}
		d := &Delayed{At: at, Token: of.token, Message: *m}
		d.Sender.ID = e.id
		if of.source != nil {
			d.Sender = *of.source
		}
		return v.Delayed(d)
	})
}

// Before the messages of a group stand eight bytes that tell them from those of other programs.
const feedbackMagic = 710818519

// feedback shows the messages that were on their way between functions.
func (s *Savepoint) feedback(h keyedHandle, v Visitor) error {
	from, size, name, done, err := s.open(&h.part)
	if err != nil {
		return err
	}
	defer done() //nolint:errcheck // it was only read
	for _, offset := range h.offsets {
		if offset < 0 || offset >= size { // behind the last one: the group has none
			continue
		}
		in := newInput(io.NewSectionReader(from, offset, size-offset), name, offset, size-offset)
		in.expect("the beginning of messages between functions", 0)
		in.expect("the beginning of messages between functions", feedbackMagic)
		in.times(in.int(), func() {
			of, err := parseEnvelope(in.blob())
			if in.err != nil {
				return
			}
			m, err2 := of.message()
			if err = errors.Join(err, err2); err == nil {
				err = v.Message(m)
			}
			if err != nil {
				in.fail("%w", err)
			}
		})
		if in.err != nil {
			return in.err
		}
	}
	return nil
}

// positionState is what Flink's Kafka consumer calls the offsets that it has processed.
const positionState = "topic-partition-offset-states"

// positions shows where the reading of topics goes on.
func (s *Savepoint) positions(source Source, h operatorHandle, v Visitor) error {
	offsets := h.elements[positionState]
	if len(offsets) == 0 {
		return nil
	}
	from, size, name, done, err := s.open(&h.part)
	if err != nil {
		return err
	}
	defer done() //nolint:errcheck // it was only read
	for i, offset := range offsets {
		end := size
		if i+1 < len(offsets) {
			end = offsets[i+1]
		}
		if offset < 0 || end < offset || end > size {
			return fmt.Errorf("%s: a position lies at bytes %d to %d of %d: the savepoint is damaged", name, offset, end, size)
		}
		in := newInput(io.NewSectionReader(from, offset, end-offset), name, offset, end-offset)
		p, known := readPosition(in)
		if in.err != nil {
			return in.err
		}
		if known {
			p.Source = source
			if err := v.Position(p); err != nil {
				return err
			}
		}
	}
	return nil
}

// readPosition reads a topic partition as the library Kryo writes it, and the offset of the last record that was processed. Flink
// has others below -1 for partitions that it has not begun to read.
func readPosition(in *input) (p Position, known bool) {
	varint := func() uint64 {
		n := uint64(0)
		for shift := 0; shift < 35; shift += 7 {
			b := in.byte()
			n |= uint64(b&0x7f) << shift
			if b&0x80 == 0 {
				break
			}
		}
		return n
	}
	varint() // class
	varint() // it is no reference to an earlier one
	varint() // hash
	partition := varint()
	p.Partition = int32(partition>>1) ^ -int32(partition&1)
	varint() // no reference, either
	p.Topic = readKryoText(in)
	last := in.long()
	p.Offset = last + 1
	return p, last >= -1 // that of a partition without records
}

// readKryoText reads a text of ASCII, whose last byte has the highest bit, or one with its length: that of a short or a long name.
func readKryoText(in *input) string {
	first := in.byte()
	if first&0x80 == 0 {
		text := []byte{first}
		for in.err == nil {
			b := in.byte()
			text = append(text, b&0x7f)
			if b&0x80 != 0 {
				break
			}
		}
		return string(text)
	}
	length := int64(first & 0x3f)
	if first&0x40 != 0 {
		length |= int64(in.byte()) << 6
	}
	return string(in.bytes(length - 1))
}
