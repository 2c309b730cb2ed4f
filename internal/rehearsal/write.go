package rehearsal

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"io"
	"strconv"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/protofield"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
)

// WriteCall writes a call as one line of JSON, from which a Reader gets the same call: every value has the same bytes again. Only the delay
// of a message for a date is lost, and whether the function had asked for entries. Neither counts.
//
// A value is written once, so that it can be edited in one place: as "value" if that gives its bytes back, else as "bytes" in base64.
func WriteCall(w io.Writer, c *recording.Call) error {
	_, err := w.Write(append(lineOf(c).end(), '\n'))
	return err
}

// An object is a JSON object that is being written. Package json would take the spaces out of the users' JSON, and so change their bytes.
type object []byte

// raw adds a key, unless its value is nil.
func (o object) raw(key string, value []byte) object {
	if value == nil {
		return o
	}
	before := byte(',')
	if len(o) == 0 {
		before = '{'
	}
	return append(append(append(append(o, before), quoted(key)...), ':'), value...)
}

func (o object) text(key, text string) object { return o.raw(key, quoted(text)) }

// some adds a text, unless it is empty.
func (o object) some(key, text string) object {
	if text == "" {
		return o
	}
	return o.text(key, text)
}

func (o object) flag(key string, is bool) object {
	if !is {
		return o
	}
	return o.raw(key, []byte("true"))
}

func (o object) number(key string, n int64) object { return o.raw(key, strconv.AppendInt(nil, n, 10)) }

func (o object) address(a protocol.Address) object {
	return o.text("function", a.Type.String()).text("id", a.ID)
}

func (o object) end() []byte { return append(o, '}') }

// array is nil for an empty list.
func array[T any](list []T, each func(*T) object) []byte {
	if len(list) == 0 {
		return nil
	}
	var b []byte
	for i := range list {
		b = append(append(b, ','), each(&list[i]).end()...)
	}
	b[0] = '['
	return append(b, ']')
}

// quoted is a text as JSON, in which < and & stay readable.
func quoted(text string) []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(text) // every text has a form in JSON
	return bytes.TrimSuffix(b.Bytes(), []byte("\n"))
}

func lineOf(c *recording.Call) object {
	return headOf(c).raw("states", array(c.States, stateObject)).raw("inputs", array(c.Inputs, inputObject)).answer(&c.Answer)
}

func headOf(c *recording.Call) object {
	o := object{}.address(c.Target)
	if !c.Time.IsZero() {
		o = o.text("time", c.Time.UTC().Format(time.RFC3339Nano))
	}
	if c.Took != 0 {
		o = o.text("took", c.Took.String())
	}
	if c.Generation != protocol.Generation3 {
		o = o.text("protocol", c.Generation.String())
	}
	return o.text("outcome", c.Outcome.String()).some("note", c.Note).
		flag("masked", c.Masked).flag("omitted", c.Omitted).flag("partial", c.Partial)
}

func (o object) answer(a *protocol.Answer) object {
	return o.raw("writes", array(a.Mutations, writeObject)).
		raw("messages", array(a.Messages, messageObject)).
		raw("delayed", array(a.Delayed, delayedObject)).
		raw("records", array(a.Egresses, recordObject))
}

func stateObject(s *protocol.StateValue) object {
	o := object{}.text("state", s.Name).some("type", s.Type)
	if !s.Present {
		return o.raw("value", []byte("null"))
	}
	if entries := mapObject(s.Name, s.Type, s.Value); entries != nil {
		return entries
	}
	return o.value(s.Type, s.Value)
}

func inputObject(in *recording.Input) object {
	var o object
	if in.Caller != nil {
		o = o.raw("caller", object{}.address(*in.Caller).end())
	}
	if from := in.Origin; from != nil {
		o = o.raw("origin", object{}.text("topic", from.Topic).number("partition", int64(from.Partition)).number("offset", from.Offset).end())
	}
	return o.argument(in.Argument)
}

func writeObject(m *protocol.Mutation) object {
	o := object{}.text("state", m.Name)
	if m.Delete {
		return o.flag("delete", true)
	}
	if entries := mapObject(m.Name, m.Type, m.Value); entries != nil {
		return entries
	}
	return o.text("type", m.Type).value(m.Type, m.Value)
}

func messageObject(m *protocol.Message) object {
	return object{}.address(m.Target).argument(m.Argument)
}

func delayedObject(m *protocol.DelayedMessage) object {
	if m.Forget {
		return object{}.flag("forget", true)
	}
	if m.Cancel {
		return object{}.text("cancel", m.Token)
	}
	if due, _ := protocol.DueOf(m.Argument); !due.IsZero() { // a date that cannot be read stays a header
		bare := protocol.WithoutMetadata(protocol.WithoutMetadata(m.Argument, protocol.DueKey), protocol.SentKey)
		if bytes.Equal(protocol.WithDue(bytes.Clone(bare), due), m.Argument) {
			return object{}.address(m.Target).text("at", due.Format(time.RFC3339Nano)).some("token", m.Token).argument(bare)
		}
	}
	return object{}.address(m.Target).text("delay", m.Delay.String()).some("token", m.Token).argument(m.Argument)
}

func recordObject(m *protocol.EgressMessage) object {
	o := object{}.text("egress", m.Egress.String())
	typename, r, is := kafkaRecord(m.Argument)
	if !is {
		return o.argument(m.Argument)
	}
	if typename != protocol.KafkaProducerRecordType {
		o = o.text("type", typename)
	}
	return o.text("topic", r.Topic).text("key", r.Key).value("", r.Value).raw("headers", array(r.Headers, headerObject))
}

// kafkaRecord reads an argument that is a record for Kafka, and nothing more.
func kafkaRecord(argument []byte) (typename string, r protocol.KafkaProducerRecord, is bool) {
	typename, present, value, err := protocol.ParseTypedValue(argument)
	if err != nil || !present || !protocol.IsKafkaOutput(typename) || !hasFieldsUpTo(argument, 3) || !hasFieldsUpTo(value, 4) {
		return "", r, false
	}
	r, err = protocol.ParseKafkaProducerRecord(value)
	return typename, r, err == nil
}

func headerObject(h *protocol.KafkaHeader) object {
	o := object{}.text("key", h.Key)
	if h.Value == nil {
		return o.raw("value", []byte("null"))
	}
	return o.value("", h.Value)
}

// argument adds an encoded TypedValue. One that has more than this version knows stays as it is.
func (o object) argument(b []byte) object {
	typename, present, value, err := protocol.ParseTypedValue(b)
	headers, headersErr := protocol.Metadata(b)
	if err != nil || headersErr != nil || !hasFieldsUpTo(b, 4) || !present && len(value) > 0 || typename == "" {
		return o.text("encoded", base64.StdEncoding.EncodeToString(b))
	}
	o = o.text("type", typename)
	if present {
		o = o.value(typename, value)
	} else {
		o = o.raw("value", []byte("null"))
	}
	return o.raw("headers", array(headers, headerObject))
}

// hasFieldsUpTo reports whether a protobuf message has no field with a higher number.
func hasFieldsUpTo(b []byte, highest protowire.Number) bool {
	for len(b) > 0 {
		f, rest, err := protofield.Next(b)
		if err != nil || f.Number > highest {
			return false
		}
		b = rest
	}
	return true
}

func (o object) value(typename string, b []byte) object {
	if value := readable(typename, b); value != nil {
		if again, err := bytesOf(typename, value); err == nil && bytes.Equal(again, b) {
			return o.raw("value", value)
		}
	}
	return o.text("bytes", base64.StdEncoding.EncodeToString(b))
}

// readable is a value as JSON: what a simple type says, else the bytes if they are JSON on one line, else their text. It is nil if they are no text.
func readable(typename string, b []byte) []byte {
	if values.IsWrapped(typename) {
		text, err := values.Decode(typename, b)
		if err != nil {
			return nil
		}
		if typename == values.String {
			return quoted(text)
		}
		b = []byte(text)
	}
	switch {
	case !utf8.Valid(b):
		return nil
	case fitsLine(b):
		return b
	}
	return quoted(string(b))
}

// fitsLine reports whether bytes are JSON that can stand in a line as it is. A string and null mean something else there. And package json
// reads only so many levels, of which the line needs five.
func fitsLine(b []byte) bool {
	return json.Valid(b) && b[0] != '"' && b[0] != 'n' && len(bytes.TrimSpace(b)) == len(b) && !bytes.ContainsAny(b, "\r\n") &&
		json.Valid([]byte("[[[[["+string(b)+"]]]]]"))
}
