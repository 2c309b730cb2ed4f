package runs

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// This file has the steps that send or take messages and records. The zero value of each field's type
// has no Owner, and its use is a bug.

// A Way is a field that sends messages to a function or a workflow.
type Way struct {
	Owner    *Workflow
	Receiver statefun.TypeName
	// Reply is nil for a message that waits for none.
	Message, Reply *Type
	IsChild        bool
	// Version is that of the receiver, if the message starts a workflow of the application.
	Version int
}

// Field names the way for Undo.
func (way *Way) Field() *Field {
	if way.Owner == nil {
		return &Field{}
	}
	return &Field{way.Owner, way.Message.shortName()}
}

// Send begins a step that sends a message.
func (s *Scope) Send(way *Way, id string, message reflect.Value) *Op {
	r, o := s.enterWith(way.Owner)
	if o.err != nil {
		return o
	}
	o.field = way.Message.shortName()
	if r.lacksRoom(o) {
		return o
	}
	kind, headers := kindSend, []string(nil)
	o.callee, o.isChild, o.result = way.Receiver.At(id), way.IsChild, way.Reply
	if way.Reply != nil {
		kind, headers = kindCall, []string{wire.WaitingHeader, r.chain()}
	}
	switch {
	case r.j.Anew != "":
		headers = append(headers, wire.VersionHeader, wire.AnewVersion+strconv.Itoa(max(way.Version, 1)))
	case way.Version > 1: // An older server would drop the new fields of the start.
		headers = append(headers, wire.VersionHeader, strconv.Itoa(way.Version))
	}
	if r.failedChildren[o.callee] {
		headers = append(headers, wire.AgainHeader, "")
	}
	payload := r.encoded("the message", way.Message, message)
	o.send = r.sender(o, statefun.Encoded(way.Message.Name, payload), headers...)
	return r.begin(o, kind+" "+o.callee.String()+" "+o.field, inputOf(payload, message))
}

// Err says why a step has not begun.
func (o *Op) Err() error { return o.err }

func (s *Scope) cancelChild(child statefun.Address) {
	o := &Op{scope: s, callee: child}
	o.send = s.run.sender(o, statefun.Encoded(wire.CancelType, []byte("{}")))
	s.run.begin(o, kindSend+" "+child.String()+" Cancel", input{})
}

// sender returns the effect that sends a message for a step. Headers are pairs of keys and values.
func (r *run) sender(o *Op, v statefun.TypedValue, headers ...string) func(*statefun.Context) {
	now := r.now
	if r.j.Anew != "" {
		headers = append(headers, wire.AnewHeader, r.j.Anew)
	}
	return func(ctx *statefun.Context) {
		if o.isTakenBack() {
			return
		}
		ctx.Send(o.callee, identified(v, r.j.key(o.entry), now, append([]string{wire.CallHeader, r.j.tag(o.entry)}, headers...)...))
	}
}

// identified gives a message an id and a time that do not depend on the batch in which it is sent.
func identified(v statefun.TypedValue, cause string, at int64, headers ...string) statefun.TypedValue {
	headers = append(headers, protocol.IDKey, cause+".0", protocol.SentKey, strconv.FormatInt(at, 10))
	list := make([]statefun.Header, 0, len(headers)/2)
	for pair := range slices.Chunk(headers, 2) {
		list = append(list, statefun.Header{Key: pair[0], Value: []byte(pair[1])})
	}
	return v.WithHeaders(list...)
}

// shortAddress stands for an address in a chain.
func shortAddress(a statefun.Address) string { return digest(a.String(), 8) }

// chain names the last fifty addresses that wait for a callee, by which a circle of calls is found.
func (r *run) chain() string {
	own := " " + shortAddress(r.self)
	chain := strings.TrimSuffix(r.j.Waiting, nobodyWaits) + own
	return chain[max(len(chain)-50*len(own), 0):]
}

// An Output is a field that writes to a topic.
type Output struct {
	Owner  *Workflow
	Egress statefun.TypeName
	// Declared may have placeholders, and Topic is the name without them. A journal has the former, so it
	// fits in any environment.
	Declared string
	Topic    *string
	Value    *Type
}

// Field names the output for Undo.
func (out *Output) Field() *Field { return &Field{out.Owner, out.Declared} }

// Publish writes a record. A value that is not valid stands for a tombstone.
func (s *Scope) Publish(out *Output, key string, value reflect.Value, headers []statefun.Header) error {
	r, o := s.enterWith(out.Owner)
	if o.err != nil {
		return o.err
	}
	o.field = out.Declared
	in, payload, own := inputOf(nil, reflect.ValueOf(headers)), []byte(nil), slices.Clone(headers)
	if value.IsValid() {
		payload = append([]byte{}, r.encoded("the record", out.Value, value)...)
		in = inputOf(slices.Clip(payload), value, reflect.ValueOf(headers))
	}
	for i, h := range own {
		own[i].Value, in.payload = bytes.Clone(h.Value), fmt.Appendf(in.payload, " %q %q", h.Key, h.Value)
	}
	o.send = func(ctx *statefun.Context) {
		if payload == nil {
			ctx.Egress(out.Egress, statefun.KafkaTombstone{Topic: *out.Topic, Key: key, Headers: own})
		} else {
			ctx.Egress(out.Egress, statefun.KafkaRecord{Topic: *out.Topic, Key: key, Value: payload, Headers: own})
		}
	}
	return r.begin(o, strings.TrimSuffix(kindPublish+" "+out.Declared+" "+key, " "), in).err
}

// A Signal is a field that receives messages.
type Signal struct {
	Owner *Workflow
	Type  *Type
}

// Receive begins a step that takes the next signal, but only while the code waits for that step.
func (s *Scope) Receive(signal *Signal) *Op {
	r, o := s.enterWith(signal.Owner)
	if o.err != nil {
		return o
	}
	o.result = signal.Type
	// Python has no input here. With one in each entry, a run of Go fits no code in Python, and waits.
	name := signal.Type.shortName()
	o.isReceive = true
	return r.begin(o, kindReceive+" "+name, inputOf([]byte(name), reflect.ValueOf(name)))
}

// receiverOf returns the step that waits for a signal of a type, or nil.
func (r *run) receiverOf(typename string) *Op {
	for _, o := range r.waits {
		if o.err == nil && o.is(kindReceive) && string(o.result.Name) == typename && o.isOpen() {
			return o
		}
	}
	return nil
}
