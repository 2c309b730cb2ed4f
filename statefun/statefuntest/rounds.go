package statefuntest

import (
	"errors"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
)

// rounds is a call between its requests: the messages that are still in it, and the entries that
// the function has asked for.
type rounds struct {
	batch []message
	reads []mapstate.Read
	count int

	asked      bool // see mapstate.View
	prefetched bool // Reads has entries that perhaps no message reads.
}

// want notes an answer that asks for entries, and ends the batch behind the message that reads.
func (r *rounds) want(encoded []byte) error {
	wanted, err := mapstate.ParseWanted(encoded)
	switch {
	case err != nil:
		return err
	case r.count == mapstate.MaxRounds:
		return mapstate.ErrTooManyRounds
	case wanted.Messages == 0:
		r.prefetched = true
	default:
		r.batch = r.batch[:wanted.Messages]
	}
	r.reads, r.count, r.asked = append(r.reads, wanted.Reads...), r.count+1, true
	return nil
}

// shrink reports whether a call that has ended with err begins anew. Past a limit of maps, it does
// so with half of its batch, or with its only message and no prefetch.
func (r *rounds) shrink(err error) bool {
	n := len(r.batch)
	again := n > 1 && mapstate.LimitOf(err) != "" || r.prefetched && errors.Is(err, mapstate.ErrTooManyBytes)
	if again {
		*r = rounds{batch: r.batch[:max(n/2, 1)], asked: n == 1}
	}
	return again
}

// view returns a map as the next request carries it.
func (r *rounds) view(reader *mapstate.Reader, name string, head stored) (protocol.StateValue, error) {
	var read mapstate.Read
	for _, one := range r.reads {
		if one.Map == name {
			read.Keys, read.Ranges = append(read.Keys, one.Keys...), append(read.Ranges, one.Ranges...)
		}
	}
	v, err := reader.Read(source{head, r.batch[0].time}, &read)
	v.Asked = r.asked
	if head.entries.Len() == 0 {
		v.Covered = []mapstate.Span{mapstate.All}
	}
	return protocol.StateValue{Name: name, Type: mapstate.ViewTypeOf(head.typename), Value: v.Append(nil), Present: true}, err
}
