package protocol

import (
	"context"
	"slices"
	"strings"
	"unicode/utf8"
	"unsafe"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/slab"
)

// A Function runs one call of the Go SDK in the worker's process, and fills the empty answer with
// what ParseAnswer would read if the call had been remote.
//
// It changes nothing of the request. It may keep the bytes of the request's Invocations, so the
// caller must never overwrite them. The lists of the answer stay the caller's. The bytes and strings
// that they point to may be kept: see Handover.
//
// Its errors are those of the Handler's Invoke, and those of ParseAnswer, which have ErrAnswer in
// their chain. After an error the answer is empty.
type Function = func(ctx context.Context, r *Request, a *Answer) error

// A Handover brings the answers of the Go SDK to a worker in the same process. The SDK writes what a
// function sends into Room, and the worker reads it there. The zero value is ready, for one
// goroutine at a time.
//
// Small values share pieces of memory, also with those of other answers. The worker copies all that
// it keeps beyond the transaction, so the limits of calls and transactions bound the pieces that are
// alive.
type Handover struct {
	memory      slab.Slab[byte]
	checkedType string // the last type of a state that was found well spelled
}

// handoverPiece is how many bytes small values share.
const handoverPiece = 2 << 10

// Room returns an empty slice that takes n bytes. Its memory is never used again.
func (h *Handover) Room(n int) []byte { return h.memory.Take(n, handoverPiece)[:0] }

// Deliver fills the empty answer dst with what ParseAnswer makes of AppendAnswer of src, without the
// bytes between them, and refuses what ParseAnswer refuses. Plain Kafka records stay plain.
//
// Dst keeps these parts of src, which nobody may write to afterwards: all arguments, the keys and
// values of records and of their headers, the names of functions, egresses, topics and states, and
// the types of states. All other memory of src may be used again.
//
// Deliver relies on what the Go SDK has checked: texts outside of arguments and types are UTF-8,
// missing states are well declared, tokens of cancellations are not empty, and times are whole
// milliseconds that are not negative.
func (h *Handover) Deliver(dst, src *Answer) error {
	if src.Incomplete {
		dst.Incomplete, dst.Missing = true, append(dst.Missing, src.Missing...)
		dst.Names, dst.Wanted = slices.Clone(src.Names), append([]byte(nil), src.Wanted...)
		return nil
	}
	if !h.isRegular(src) { // it is rare, and the parser alone decides what becomes of it
		return ParseAnswerInto(dst, Generation3, AppendAnswer(nil, src))
	}
	if src.Taken != nil {
		dst.Taken = h.copyOf(src.Taken)
	}
	for _, m := range src.Mutations {
		if !m.Delete {
			m.Value = h.copyOf(m.Value)
		}
		dst.Mutations = append(dst.Mutations, m)
	}
	reserve(&dst.Messages, len(src.Messages))
	for i := range src.Messages {
		m := &src.Messages[i]
		dst.Messages = append(dst.Messages, Message{Target: copyAddress(&m.Target), Argument: slices.Clip(m.Argument)})
	}
	reserve(&dst.Delayed, len(src.Delayed))
	for _, m := range src.Delayed {
		m.Token, m.Target, m.Argument = strings.Clone(m.Token), copyAddress(&m.Target), slices.Clip(m.Argument)
		dst.Delayed = append(dst.Delayed, m)
	}
	dst.Egresses = append(dst.Egresses, src.Egresses...)
	for i := range dst.Egresses {
		r := &dst.Egresses[i].record
		r.Headers = append([]KafkaHeader(nil), r.Headers...)
	}
	return nil
}

// isRegular reports whether ParseAnswer would take all of an answer as it is.
func (h *Handover) isRegular(a *Answer) bool {
	for i := range a.Mutations {
		if m := &a.Mutations[i]; !m.Delete && !h.isWellSpelled(m.Type) {
			return false
		}
	}
	for i := range a.Messages {
		if CheckTypedValue(a.Messages[i].Argument) != nil {
			return false
		}
	}
	for i := range a.Delayed {
		if CheckTypedValue(a.Delayed[i].Argument) != nil {
			return false
		}
	}
	for i := range a.Egresses {
		if m := &a.Egresses[i]; RecordOf(m) == nil && CheckTypedValue(m.Argument) != nil {
			return false
		}
	}
	return true
}

// isWellSpelled reports whether ParseAnswer would leave the type of a state as it is.
func (h *Handover) isWellSpelled(typename string) bool {
	if typename == h.checkedType && typename != "" {
		return true
	}
	if spelled, err := stateType(typename); err != nil || spelled != typename || !utf8.ValidString(typename) {
		return false
	}
	h.checkedType = typename
	return true
}

// copyOf returns a copy that is not nil.
func (h *Handover) copyOf(b []byte) []byte { return append(h.Room(len(b)), b...) }

// copyAddress gives the id memory of its own, because an address may be kept much longer than its message.
func copyAddress(a *Address) Address {
	return Address{Type: a.Type, ID: strings.Clone(a.ID)}
}

// bytesOf is a view of a string, to be read only.
func bytesOf(s string) []byte { return unsafe.Slice(unsafe.StringData(s), len(s)) }
