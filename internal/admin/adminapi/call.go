package adminapi

import (
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/control/lookback"
	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// RecordedCall is a call of a function, or an operator's change of states.
type RecordedCall struct {
	Time     time.Time   `json:"time" doc:"When it ended, by the clock of its worker. The state at this time is the one before it"`
	Seconds  float64     `json:"seconds" doc:"How long it took"`
	Function string      `json:"function" doc:"namespace/name"`
	ID       string      `json:"id"`
	Outcome  string      `json:"outcome" enum:"answered,failed,given-up,changed,unknown" doc:"changed: no call, but an operator's change"`
	Note     string      `json:"note,omitempty" doc:"The error of a call that failed; who made which change"`
	Partial  bool        `json:"partial,omitempty" doc:"It was too large to record, or failed while its states were read: inputs, state and sent are empty"`
	Inputs   []CallInput `json:"inputs" nullable:"false"`
	State    []CallState `json:"state" nullable:"false" doc:"The states that had a value or got one, without maps"`
	Maps     []CallMap   `json:"maps,omitempty" doc:"The maps of which the call read or changed entries"`
	Sent     []CallSent  `json:"sent" nullable:"false"`
}

// CallValue is a value of a recorded call.
type CallValue struct {
	control.Value
	Hidden bool `json:"hidden,omitempty" doc:"It is masked, or was too large to record: only its type is known"`
}

// CallInput is a message that a call had.
type CallInput struct {
	From   string          `json:"from,omitempty" doc:"Address of the function that sent it"`
	Origin *control.Origin `json:"origin,omitempty" doc:"The ingress record that it was"`
	Value  CallValue       `json:"value"`
}

// CallState is one state, before and after a call.
type CallState struct {
	Name    string     `json:"name"`
	Before  *CallValue `json:"before,omitempty" doc:"Absent if it had no value"`
	Written bool       `json:"written" doc:"Whether the call wrote or deleted it"`
	After   *CallValue `json:"after,omitempty" doc:"What the call wrote; absent if it deleted the state, or left it alone"`
}

// CallSent is something that a call has sent.
type CallSent struct {
	Kind         string     `json:"kind" enum:"message,delayed,cancel,forget,egress"`
	To           string     `json:"to,omitempty" doc:"An address, or an egress"`
	DelaySeconds float64    `json:"delaySeconds,omitempty"`
	Due          *time.Time `json:"due,omitempty" doc:"Date of a delayed message that was sent for one; it replaces the delay"`
	Token        string     `json:"token,omitempty" doc:"Cancellation token of a delayed message"`
	Topic        string     `json:"topic,omitempty" doc:"Of a Kafka record"`
	Key          string     `json:"key,omitempty" doc:"Of a Kafka record; absent if it may not be shown"`
	Value        *CallValue `json:"value,omitempty" doc:"Of a Kafka record its value, without a type"`
	Tombstone    bool       `json:"tombstone,omitempty" doc:"The Kafka record has no value"`
}

// call is a recorded call as the caller may see it.
func (s *shown) call(c *recording.Call) RecordedCall {
	one := RecordedCall{
		Time: c.Time.UTC(), Seconds: c.Took.Seconds(), Function: c.Target.Type.String(), ID: c.Target.ID, Outcome: c.Outcome.String(), Note: c.Note,
		Partial: c.Partial, Inputs: make([]CallInput, len(c.Inputs)), State: s.states(c), Maps: s.maps(c), Sent: s.sent(&c.Answer),
	}
	if !s.allowed && c.Outcome != recording.Changed {
		one.Note = reasonWithoutValues("", c.Note)
	}
	for i, in := range c.Inputs {
		one.Inputs[i] = CallInput{Origin: (*control.Origin)(in.Origin), Value: *s.argument(in.Argument)}
		if in.Caller != nil {
			one.Inputs[i].From = in.Caller.String()
		}
	}
	return one
}

func (s *shown) states(c *recording.Call) []CallState {
	list := []CallState{}
	for _, v := range c.States {
		if v.Present && recording.MapType(v.Type, v.Value) == "" {
			list = append(list, CallState{Name: v.Name, Before: s.value(v.Type, v.Value)})
		}
	}
	for _, m := range c.Answer.Mutations {
		i := slices.IndexFunc(list, func(known CallState) bool { return known.Name == m.Name })
		switch {
		case i < 0 && m.Delete, recording.MapType(m.Type, m.Value) != "":
		case i < 0:
			list = append(list, CallState{Name: m.Name, Written: true, After: s.value(m.Type, m.Value)})
		case m.Delete:
			list[i].Written, list[i].After = true, nil
		default:
			list[i].Written, list[i].After = true, s.value(m.Type, m.Value)
		}
	}
	return list
}

func (s *shown) sent(a *protocol.Answer) []CallSent {
	list := []CallSent{}
	for _, m := range a.Messages {
		list = append(list, CallSent{Kind: "message", To: m.Target.String(), Value: s.argument(m.Argument)})
	}
	for _, d := range a.Delayed {
		one := CallSent{Kind: "cancel", Token: d.Token}
		if d.Forget {
			one.Kind = "forget"
		}
		if !d.Cancel {
			one.Kind, one.To, one.DelaySeconds, one.Value = "delayed", d.Target.String(), d.Delay.Seconds(), s.argument(d.Argument)
		}
		if due, _ := protocol.DueOf(d.Argument); !due.IsZero() { // the worker has refused a date that cannot be read
			one.Due = &due
		}
		list = append(list, one)
	}
	for _, m := range a.Egresses {
		one := CallSent{Kind: "egress", To: m.Egress.String()}
		if r, is := lookback.RecordOf(m.Argument); is {
			one.Topic, one.Key, one.Value = r.Topic, r.Key, s.value("", r.Value)
		} else {
			one.Value = s.argument(m.Argument)
		}
		if typename, _, _, _ := protocol.ParseTypedValue(m.Argument); typename == protocol.TombstoneType {
			one.Tombstone, one.Value = true, nil
		}
		if !s.allowed {
			one.Key = ""
		}
		list = append(list, one)
	}
	return list
}

// argument is the value of an encoded TypedValue.
func (s *shown) argument(typed []byte) *CallValue {
	typename, _, value, _ := protocol.ParseTypedValue(typed) // the worker has checked it before it recorded it
	return s.value(typename, value)
}

func (s *shown) value(typename string, bytes []byte) *CallValue {
	if typename == recording.HiddenType {
		return &CallValue{Value: control.Value{Type: string(bytes)}, Hidden: true}
	}
	v := &CallValue{Value: control.Value{Type: typename, Size: len(bytes), Bytes: bytes}}
	s.add(&v.Value)
	return v
}
