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
	id    string
	at    time.Time // zero: the first message has none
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
	for _, invocation := range a.Invocations() {
		metadata := metadataOf(invocation)
		if id := protocol.MessageID(a.Target.Type, metadata); id != "" {
			return &identity{call: a, id: id, at: timeOf(invocation)}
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
	own, err := protocol.Metadata(argument)
	if err != nil {
		return argument, nil
	}
	for j := range own {
		if own[j].Key != protocol.IDKey {
			continue
		}
		if !i.hasCome(string(own[j].Value)) {
			return argument, nil
		}
		argument = protocol.WithoutMetadata(argument, protocol.IDKey)
		break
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
func (i *identity) hasCome(id string) bool {
	if i.came == nil {
		i.came = map[string]bool{}
		for _, invocation := range i.call.Invocations() {
			i.came[protocol.MessageID(i.call.Target.Type, metadataOf(invocation))] = true
		}
	}
	return i.came[id]
}

func metadataOf(invocation []byte) []protocol.KafkaHeader {
	_, argument, err := protocol.ParseInvocation(invocation)
	if err != nil {
		return nil
	}
	metadata, err := protocol.Metadata(argument)
	if err != nil {
		return nil
	}
	return metadata
}

// timeOf is protocol.StatedTime for an Invocation. Zero: it has none.
func timeOf(invocation []byte) time.Time {
	_, argument, _ := protocol.ParseInvocation(invocation) // what cannot be read has no time
	if millis, stated := protocol.StatedTime(argument); stated {
		return time.UnixMilli(millis)
	}
	return time.Time{}
}
