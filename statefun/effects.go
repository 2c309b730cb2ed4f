package statefun

import (
	"time"
	"unsafe"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// effects are what a batch has asked for so far. A function may use its buffers again at once, so the answer points to copies, which
// lie in memory that the next call uses again. The answer therefore leaves a call only encoded or copied.
type effects struct {
	answer  protocol.Answer
	memory  []byte
	headers []protocol.KafkaHeader // of all Kafka records
}

// reset empties the effects, and returns about how many bytes they keep.
func (e *effects) reset() (kept int) {
	a := &e.answer
	a.Incomplete, e.memory = false, e.memory[:0]
	return cap(e.memory) + empty(&e.headers) + empty(&a.Missing) + empty(&a.Mutations) + empty(&a.Messages) + empty(&a.Delayed) + empty(&a.Egresses)
}

// empty empties a list, and returns how many bytes it keeps.
func empty[T any](list *[]T) (kept int) {
	if len(*list) > 0 {
		clear(*list)
		*list = (*list)[:0]
	}
	var element T
	return cap(*list) * int(unsafe.Sizeof(element))
}

// room returns an empty slice that takes n bytes. Memory that is full stays where it is, because the answer points into it.
func (e *effects) room(n int) []byte {
	if n >= cap(e.memory)-len(e.memory) {
		e.memory = make([]byte, 0, max(n, min(2*cap(e.memory), keptBytes/2), 512))
	}
	from := len(e.memory)
	e.memory = e.memory[:from+n]
	return e.memory[from : from : from+n]
}

// bytes copies b; nil stays nil, and empty stays empty.
func (e *effects) bytes(b []byte) []byte {
	if b == nil {
		return nil
	}
	return append(e.room(len(b)), b...)
}

// text copies s, which a function may have made of a buffer without a copy.
func (e *effects) text(s string) string { return view(append(e.room(len(s)), s...)) }

// view is b as a string that is valid for as long as nobody changes b.
func view(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

func (e *effects) typeName(t protocol.TypeName) protocol.TypeName {
	return protocol.TypeName{Namespace: e.text(t.Namespace), Name: e.text(t.Name)}
}

func (e *effects) address(a protocol.Address) protocol.Address {
	return protocol.Address{Type: e.typeName(a.Type), ID: e.text(a.ID)}
}

func (e *effects) argument(v *TypedValue) []byte { return v.append(e.room(v.size())) }

func (e *effects) send(to protocol.Address, v *TypedValue) {
	e.answer.Messages = append(e.answer.Messages, protocol.Message{Target: e.address(to), Argument: e.argument(v)})
}

func (e *effects) sendAfter(delay time.Duration, to protocol.Address, v *TypedValue, token string) {
	e.answer.Delayed = append(e.answer.Delayed,
		protocol.DelayedMessage{Delay: delay.Truncate(time.Millisecond), Target: e.address(to), Argument: e.argument(v), Token: e.text(token)})
}

func (e *effects) cancel(token string) {
	e.answer.Delayed = append(e.answer.Delayed, protocol.DelayedMessage{Cancel: true, Token: e.text(token)})
}

func (e *effects) egress(id protocol.TypeName, v *TypedValue) {
	e.answer.Egresses = append(e.answer.Egresses, protocol.EgressMessage{Egress: e.typeName(id), Argument: e.argument(v)})
}

// complete ends the answer with the states that have changed. Of several changes of a state only the last counts.
func (e *effects) complete(cells []cell) {
	for i := range cells {
		switch c := &cells[i]; {
		case c.changed && c.present:
			e.answer.Mutations = append(e.answer.Mutations, protocol.Mutation{Name: c.spec.name, Type: string(c.spec.typename), Value: c.value})
		case c.changed:
			e.answer.Mutations = append(e.answer.Mutations, protocol.Mutation{Name: c.spec.name, Delete: true})
		}
	}
}

// askFor makes the answer one that asks for states, of which nothing else counts.
func (e *effects) askFor(missing []*stateSpec) {
	e.answer.Incomplete = true
	for _, s := range missing {
		e.answer.Missing = append(e.answer.Missing, protocol.StateSpec{Name: s.name, Type: string(s.typename),
			Mode: s.expiration.mode, ExpireAfter: s.expiration.after.Truncate(time.Millisecond)})
	}
}
