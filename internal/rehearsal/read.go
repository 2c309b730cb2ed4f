package rehearsal

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
)

// savedCall is a line as it is read. Keys that it does not have are the user's own.
type savedCall struct {
	savedAddress
	Time, Took, Protocol, Outcome, Note string
	Masked, Omitted, Partial            bool
	States, Writes                      []savedState
	Inputs                              []savedInput
	Messages, Delayed                   []savedMessage
	Records                             []savedRecord
}

type savedAddress struct {
	Function string
	ID       json.RawMessage // other programs may write a number
}

// savedValue has one of Value and Bytes, or both if they say the same. A Value of null is no value at all.
type savedValue struct {
	Value json.RawMessage
	Bytes []byte
}

type savedState struct {
	savedValue
	savedMap
	State, Type string
	Delete      bool
}

type savedHeader struct {
	savedValue
	Key string
}

type savedArgument struct {
	savedValue
	Type    string
	Headers []savedHeader
	Encoded []byte
}

type savedInput struct {
	savedArgument
	Caller *savedAddress
	Origin *recording.Origin
}

type savedMessage struct {
	savedAddress
	savedArgument
	Delay, At, Token, Cancel string
	Forget                   bool
}

type savedRecord struct {
	savedArgument
	Egress string
	Topic  *string // nil: it is no record for Kafka
	Key    json.RawMessage
}

func (s *savedCall) call() (*recording.Call, error) {
	var c recording.Call
	var problems [8]error
	c.Target, problems[0] = s.address()
	c.Head, problems[1] = s.head()
	c.States, problems[2] = each("states", s.States, (*savedState).state)
	c.Inputs, problems[3] = each("inputs", s.Inputs, (*savedInput).input)
	c.Answer.Mutations, problems[4] = each("writes", s.Writes, (*savedState).write)
	c.Answer.Messages, problems[5] = each("messages", s.Messages, (*savedMessage).message)
	c.Answer.Delayed, problems[6] = each("delayed", s.Delayed, (*savedMessage).delayed)
	c.Answer.Egresses, problems[7] = each("records", s.Records, (*savedRecord).record)
	if err := cmp.Or(problems[:]...); err != nil {
		return nil, err
	}
	if len(c.Inputs) == 0 && !c.Partial && isCall(c.Outcome) {
		return nil, errors.New("the call has no inputs: is this a file of calls --save?")
	}
	return &c, nil
}

// isCall reports whether a function was called.
func isCall(o recording.Outcome) bool {
	return o == recording.Answered || o == recording.Failed || o == recording.GivenUp
}

// each reads a list, and names the element that is wrong as jq does.
func each[S, T any](key string, saved []S, read func(*S) (T, error)) (list []T, err error) {
	for i := range saved {
		element, err := read(&saved[i])
		if err != nil {
			return nil, fmt.Errorf("%s[%d]: %w", key, i, err)
		}
		list = append(list, element)
	}
	return list, nil
}

func (s *savedCall) head() (h recording.Head, err error) {
	h = recording.Head{Masked: s.Masked, Omitted: s.Omitted, Partial: s.Partial, Note: s.Note}
	if h.Outcome, err = outcomeOf(s.Outcome); err != nil {
		return h, err
	}
	switch strings.ToLower(s.Protocol) {
	case "", protocol.Generation3.String():
	case protocol.Generation2.String():
		h.Generation = protocol.Generation2
	default:
		return h, fmt.Errorf("protocol is %.40q: use 3.x or 2.x", s.Protocol)
	}
	if s.Time != "" {
		if h.Time, err = time.Parse(time.RFC3339Nano, s.Time); err != nil {
			return h, fmt.Errorf("time is %.40q: write it like 2026-12-31T23:59:59Z", s.Time)
		}
	}
	h.Took, err = durationOf("took", cmp.Or(s.Took, "0"))
	return h, err
}

func outcomeOf(word string) (recording.Outcome, error) {
	for _, o := range []recording.Outcome{recording.Answered, recording.Failed, recording.GivenUp, recording.Changed, 0} { // 0: one of a later version
		if word == "" || strings.EqualFold(word, o.String()) {
			return o, nil
		}
	}
	return 0, fmt.Errorf("outcome is %.40q: use answered or failed", word)
}

func durationOf(key, text string) (time.Duration, error) {
	d, err := time.ParseDuration(text)
	if err != nil || d < 0 {
		return 0, fmt.Errorf("%s is %.40q: write it like 1m30s", key, text)
	}
	return d, nil
}

func (s *savedAddress) address() (protocol.Address, error) {
	if !strings.Contains(s.Function, "/") {
		return protocol.Address{}, fmt.Errorf("function is %.100q: write it like shop/cart", s.Function)
	}
	if isNull(s.ID) {
		return protocol.Address{}, errors.New("the id is missing")
	}
	id, err := textOf(s.ID)
	return protocol.Address{Type: protocol.SplitTypeName(s.Function), ID: id}, err
}

func isNull(value json.RawMessage) bool { return len(value) == 0 || string(value) == "null" }

// textOf is the text of a JSON string, or another value as it stands there.
func textOf(value json.RawMessage) (text string, err error) {
	if value[0] != '"' {
		return string(value), nil
	}
	err = json.Unmarshal(value, &text)
	return text, err
}

// bytesOf is the reverse of readable.
func bytesOf(typename string, value json.RawMessage) ([]byte, error) {
	text, err := textOf(value)
	if err != nil {
		return nil, err
	}
	return values.Encode(typename, text)
}

// read gives nil for no value, and never for an empty one.
func (s *savedValue) read(typename string) ([]byte, error) {
	if len(s.Value) == 0 && s.Bytes == nil {
		return nil, errors.New("neither value nor bytes are there")
	}
	if isNull(s.Value) {
		return s.Bytes, nil
	}
	b, err := bytesOf(typename, s.Value)
	if err != nil || s.Bytes == nil {
		return b, err
	}
	if !bytes.Equal(compact(b), compact(s.Bytes)) {
		return nil, fmt.Errorf("value is %.100s, but bytes say something else: remove bytes if value was changed, else remove value", s.Value)
	}
	return s.Bytes, nil
}

// compact takes the spaces out of JSON, and leaves other bytes as they are.
func compact(b []byte) []byte {
	var out bytes.Buffer
	if json.Compact(&out, b) != nil {
		return b
	}
	return out.Bytes()
}

var errNoType = errors.New("the type is missing, like " + protocol.TypeString)

func (s *savedState) state() (protocol.StateValue, error) {
	if s.isMap() {
		view, err := s.view()
		return protocol.StateValue{Name: s.State, Type: mapstate.ViewTypeOf(s.Type), Value: view, Present: true}, err
	}
	value, err := s.read(s.Type)
	switch {
	case s.State == "":
		err = errors.New("state is missing, which is the name of the state")
	case value != nil && s.Type == "":
		err = errNoType
	}
	return protocol.StateValue{Name: s.State, Type: s.Type, Value: value, Present: value != nil}, err
}

func (s *savedState) write() (protocol.Mutation, error) {
	if s.Delete {
		s.savedValue = savedValue{Value: []byte("null")}
	}
	if s.isMap() {
		changes, err := s.changes()
		return protocol.Mutation{Name: s.State, Type: mapstate.ChangesTypeOf(s.Type), Value: changes}, err
	}
	v, err := s.state()
	if !v.Present {
		return protocol.Mutation{Name: v.Name, Delete: true}, err
	}
	return protocol.Mutation{Name: v.Name, Type: v.Type, Value: v.Value}, err
}

func (s *savedHeader) header() (protocol.KafkaHeader, error) {
	value, err := s.read("")
	return protocol.KafkaHeader{Key: s.Key, Value: value}, err
}

// argument is an encoded TypedValue.
func (s *savedArgument) argument() ([]byte, error) {
	if s.Encoded != nil {
		return s.Encoded, protocol.CheckTypedValue(s.Encoded)
	}
	if s.Type == "" {
		return nil, errNoType
	}
	value, err := s.read(s.Type)
	if err != nil {
		return nil, err
	}
	b := appendField(nil, 1, []byte(s.Type))
	if value != nil {
		b = protocol.AppendTypedValue(nil, s.Type, value)
	}
	return s.appendHeaders(b)
}

// appendHeaders appends the headers to a TypedValue or a KafkaProducerRecord, which have them in the same field and form.
func (s *savedArgument) appendHeaders(b []byte) ([]byte, error) {
	headers, err := each("headers", s.Headers, (*savedHeader).header)
	for _, h := range headers {
		entry := appendField(appendField(nil, 1, []byte(h.Key)), 2, h.Value)
		if h.Value != nil {
			entry = protowire.AppendVarint(protowire.AppendTag(entry, 3, protowire.VarintType), 1)
		}
		b = protowire.AppendBytes(protowire.AppendTag(b, 4, protowire.BytesType), entry)
	}
	return b, err
}

// appendField appends a protobuf field, unless it is empty.
func appendField(b []byte, number protowire.Number, value []byte) []byte {
	if len(value) == 0 {
		return b
	}
	return protowire.AppendBytes(protowire.AppendTag(b, number, protowire.BytesType), value)
}

func (s *savedInput) input() (in recording.Input, err error) {
	in.Origin = s.Origin
	if s.Caller != nil {
		caller, err := s.Caller.address()
		if err != nil {
			return in, fmt.Errorf("caller: %w", err)
		}
		in.Caller = &caller
	}
	in.Argument, err = s.argument()
	return in, err
}

func (s *savedMessage) message() (m protocol.Message, err error) {
	if m.Target, err = s.address(); err != nil {
		return m, err
	}
	m.Argument, err = s.argument()
	return m, err
}

func (s *savedMessage) delayed() (protocol.DelayedMessage, error) {
	if s.Forget {
		return protocol.DelayedMessage{Cancel: true, Forget: true}, nil
	}
	if s.Cancel != "" {
		return protocol.DelayedMessage{Cancel: true, Token: s.Cancel}, nil
	}
	m, err := s.message()
	if s.At != "" {
		argument, dateErr := s.dated(m.Argument)
		return protocol.DelayedMessage{Target: m.Target, Argument: argument, Token: s.Token}, cmp.Or(err, dateErr)
	}
	delay, delayErr := durationOf("delay", s.Delay)
	return protocol.DelayedMessage{Delay: delay, Target: m.Target, Argument: m.Argument, Token: s.Token}, cmp.Or(err, delayErr)
}

// dated gives a delayed message its date.
func (s *savedMessage) dated(argument []byte) ([]byte, error) {
	at, err := time.Parse(time.RFC3339Nano, s.At)
	switch {
	case err != nil:
		return nil, fmt.Errorf("at is %.100q: write it like 2030-01-31T12:00:00Z", s.At)
	case s.Delay != "":
		return nil, errors.New("it has both delay and at: leave one of them out")
	}
	due, err := protocol.DueTime(at)
	return protocol.WithDue(argument, due), err
}

func (s *savedRecord) record() (m protocol.EgressMessage, err error) {
	if !strings.Contains(s.Egress, "/") {
		return m, fmt.Errorf("egress is %.100q: write it like shop/mails", s.Egress)
	}
	m.Egress = protocol.SplitTypeName(s.Egress)
	if s.Topic == nil {
		m.Argument, err = s.argument()
		return m, err
	}
	var key string
	if !isNull(s.Key) {
		key, _ = textOf(s.Key) // package json has checked it
	}
	value, err := s.read("")
	if err != nil {
		return m, err
	}
	r, err := s.appendHeaders(appendField(appendField(appendField(nil, 1, []byte(key)), 2, value), 3, []byte(*s.Topic)))
	m.Argument = protocol.AppendTypedValue(nil, cmp.Or(s.Type, protocol.KafkaProducerRecordType), r)
	return m, err
}
