package statefuntest

import (
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
)

// rounds is a call between its requests: the messages that are still in it, and the entries that
// the function has asked for.
type rounds struct {
	mapstate.Rounds
	batch []message
	wide  bool // the function may stop behind any message
}

// want notes an answer that asks for entries, and ends the batch behind the message that reads.
func (r *rounds) want(encoded []byte) error {
	wanted, err := mapstate.ParseWanted(encoded)
	if err != nil {
		return err
	}
	messages, err := r.Want(wanted, len(r.batch))
	if err == nil {
		r.batch = r.batch[:messages]
	}
	return err
}

// view returns a map as the next request carries it. Unlike a worker, the kit does not tell unasked
// that a map is empty. So code that acts before it reads acts twice in the smallest test, and code
// that reads random keys fails there.
func (r *rounds) view(name string, head stored) (protocol.StateValue, error) {
	r.HidesWhole = head.entries.Len() == 0
	v, err := r.View(source{head, r.batch[0].time}, name)
	v.Asked = r.Asked()
	return protocol.StateValue{Name: name, Type: mapstate.ViewTypeOf(head.typename), Value: v.Append(nil), Present: true}, err
}
