package calls

import (
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// identity gives the messages that an answer sends an id and a time, which come of those of the call's first message with an id. So a message
// that is sent again, because a crash has undone it, has the same id: functions are called with messages that are not committed yet, and may
// ask a service with the id as a key. That holds as long as the call has the same first message.
//
// An SDK that knows which message a function was handling gives better ones, and they stay.
type identity struct {
	call  *Call
	first int // the call's first message with an id
	id    string
	at    time.Time // of that message, once sent is above 0; zero: it has none
	sent  int
	came  map[string]bool // ids of the call's messages, once they are asked for
	given map[string]bool // ids that the function has sent, once they are asked for
}

// identifies reports whether messages of a module's application have ids: if the headers of records reach functions, or web clients,
// services or schedules do.
func identifies(m *module.Module) bool {
	for i := range m.Ingresses {
		for j := range m.Ingresses[i].Topics {
			if m.Ingresses[i].Topics[j].ForwardHeaders {
				return true
			}
		}
	}
	return len(m.HTTPIngresses) > 0 || len(m.HTTPEgresses) > 0 || len(m.Schedules) > 0
}

// identity is nil if the messages of an answer get no ids.
func (c *Calls) identity(a *Call) *identity {
	if !c.identified.Load() || len(a.Answer.Messages)+len(a.Answer.Delayed) == 0 {
		return nil
	}
	for n, invocation := range a.Invocations() {
		if id := a.idOf(invocation); id != "" {
			return &identity{call: a, first: n, id: id}
		}
	}
	return nil
}

// message gives what a message has besides what the function has sent. A function that passes a message on sends its id too, which must
// not stay: it is no longer the same message.
func (i *identity) message(argument []byte, delay time.Duration) ([]byte, []protocol.KafkaHeader) {
	if i == nil {
		return argument, nil
	}
	own, err := protocol.AppendMetadataOf(make([]protocol.KafkaHeader, 0, usualHeaders), argument)
	if err != nil {
		return argument, nil
	}
	for j := range own {
		if own[j].Key != protocol.IDKey {
			continue
		}
		if !i.hasCome(own[j].Value) {
			return argument, nil
		}
		argument = protocol.WithoutMetadata(argument, protocol.IDKey)
		break
	}
	if i.sent == 0 { // The time is read late, because our SDKs give their own ids and never need it.
		i.at = timeOf(i.call.Invocations()[i.first])
	}
	added := protocol.Identified(i.next(), i.at.Add(delay))
	if _, stated := protocol.StatedTime(argument); stated || i.at.IsZero() {
		added = added[:1]
	}
	return argument, added
}

// next is an id that no other message of the answer has. An SDK counts in the same way, and leaves those messages to the worker that come of
// one without an id.
func (i *identity) next() string {
	if i.given == nil {
		i.given = map[string]bool{}
		for j := range i.call.Answer.Messages {
			i.note(i.call.Answer.Messages[j].Argument)
		}
		for j := range i.call.Answer.Delayed {
			i.note(i.call.Answer.Delayed[j].Argument)
		}
	}
	for {
		id := protocol.NextMessageID(i.id, i.sent)
		i.sent++
		if !i.given[id] {
			return id
		}
	}
}

func (i *identity) note(argument []byte) {
	own, _ := protocol.Metadata(argument) // what cannot be read has no id
	for j := range own {
		if own[j].Key == protocol.IDKey {
			i.given[string(own[j].Value)] = true
		}
	}
}

// hasCome reports whether an id is that of a message of the call.
func (i *identity) hasCome(id []byte) bool {
	invocations := i.call.Invocations()
	if len(invocations) == 1 { // Most calls of a chain have one message, and are spared the map.
		return string(id) == i.id
	}
	if i.came == nil {
		i.came = make(map[string]bool, len(invocations))
		for _, invocation := range invocations {
			i.came[i.call.idOf(invocation)] = true
		}
	}
	return i.came[string(id)]
}

// usualHeaders is how many headers of a message are read without an allocation.
const usualHeaders = 8

// idOf returns the id of one of the call's messages. It is empty if the message has none that can be read.
func (c *Call) idOf(invocation []byte) string {
	_, argument, _ := protocol.ParseInvocation(invocation)
	metadata, _ := protocol.AppendMetadataOf(make([]protocol.KafkaHeader, 0, usualHeaders), argument)
	return protocol.MessageID(c.Target.Type, metadata)
}

// timeOf is protocol.StatedTime for an Invocation. Zero: it has none.
func timeOf(invocation []byte) time.Time {
	_, argument, _ := protocol.ParseInvocation(invocation) // what cannot be read has no time
	if millis, stated := protocol.StatedTime(argument); stated {
		return time.UnixMilli(millis)
	}
	return time.Time{}
}
