package protocol

import (
	"encoding/binary"
	"errors"
	"sort"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/protofield"
)

// A wide call has further messages behind its batch, of which the function takes as many as the order
// of time allows. They travel in a field of their own, so an SDK that cannot stop never runs them.
// The answer says which message has caused which effect.

// WideField has Further in a request's batch, and Taken in an InvocationResponse.
const WideField protowire.Number = 101

// Further is the part of a request that makes it wide.
type Further struct {
	Times Times // field 1
	// InTest, field 2, is set by test kits. The function then ignores how long it has run, and stops
	// after any message that it sends, because a kit delivers the reply before the next record.
	InTest      bool
	Invocations [][]byte // field 3
}

// Times has the time of each message of a wide call, also of the batch, as packed fixed64.
type Times []byte

// Add appends a time in milliseconds since 1970.
func (t Times) Add(millis int64) Times { return binary.LittleEndian.AppendUint64(t, uint64(millis)) }

// At returns the time of a message.
func (t Times) At(message int) int64 { return int64(binary.LittleEndian.Uint64(t[8*message:])) }

// Len returns the number of times.
func (t Times) Len() int { return len(t) / 8 }

// First returns the first n times.
func (t Times) First(n int) Times { return t[:8*n] }

// size is 0 for a call that is not wide.
func (f *Further) size() int {
	if len(f.Invocations) == 0 {
		return 0
	}
	size := sizeMessage(1, len(f.Times)) + sizeNumber(2, protowire.EncodeBool(f.InTest))
	for _, invocation := range f.Invocations {
		size += sizeMessage(3, len(invocation))
	}
	return size
}

func (f *Further) append(dst []byte, size int) []byte {
	dst = appendBytes(appendHead(dst, WideField, size), 1, f.Times)
	dst = appendNumber(dst, 2, protowire.EncodeBool(f.InTest))
	for _, invocation := range f.Invocations {
		dst = appendBytes(dst, 3, invocation)
	}
	return dst
}

// Parse reads the content of the field. The result consists of views of b.
func (f *Further) Parse(b []byte) (err error) {
	for len(b) > 0 && err == nil {
		var field protofield.Field
		field, b, err = protofield.Next(b)
		switch {
		case field.IsBytes(1):
			f.Times = field.Value
		case field.IsVarint(2):
			f.InTest = field.Varint() != 0
		case field.IsBytes(3):
			f.Invocations = append(f.Invocations, field.Value)
		}
	}
	return err
}

// An EffectList is one of the lists of an answer.
type EffectList int

// The lists, in the order in which Taken has their lengths.
const (
	MessageList EffectList = iota
	DelayedList
	EgressList

	bytesOfLengths = 3 * 4
)

// A StateKey names a state, or an entry of a map.
type StateKey struct{ Name, Key string }

// Taken says which messages of a wide call a function has handled, and what each has caused.
type Taken struct {
	// Field 1 has, for each message, the lengths of the answer's lists after it, as packed fixed32.
	lengths []byte
	// Written, field 2, names the message that has last written a state or an entry that expires after a
	// write. For all others, that is the last message. Each is: 1 name, 2 key, 3 message.
	Written map[StateKey]int
}

// Messages returns how many messages the function has handled.
func (t *Taken) Messages() int { return len(t.lengths) / bytesOfLengths }

// Add notes that a message has been handled, and that the answer has its effects.
func (t *Taken) Add(a *Answer) {
	for _, n := range listLengths(a) {
		t.lengths = binary.LittleEndian.AppendUint32(t.lengths, uint32(n))
	}
}

// Reset empties t, and keeps the memory of its lengths.
func (t *Taken) Reset() { *t = Taken{lengths: t.lengths[:0]} }

func listLengths(a *Answer) [3]int { return [3]int{len(a.Messages), len(a.Delayed), len(a.Egresses)} }

func (t *Taken) length(list EffectList, message int) int {
	return int(binary.LittleEndian.Uint32(t.lengths[message*bytesOfLengths+4*int(list):]))
}

// CauseOf returns the message that has caused an element of one of the answer's lists.
func (t *Taken) CauseOf(list EffectList, element int) int {
	return sort.Search(t.Messages(), func(message int) bool { return t.length(list, message) > element })
}

// Append appends the value of Answer.Taken.
func (t *Taken) Append(dst []byte) []byte {
	dst = appendBytes(dst, 1, t.lengths)
	for k, message := range t.Written {
		if message < t.Messages()-1 {
			dst = appendHead(dst, 2, sizeText(1, k.Name)+sizeText(2, k.Key)+sizeNumber(3, uint64(message)))
			dst = appendNumber(appendText(appendText(dst, 1, k.Name), 2, k.Key), 3, uint64(message))
		}
	}
	return dst
}

var errTaken = errors.New("the answer's account of the messages that it has taken does not fit the call")

// ParseTaken reads Answer.Taken of a call of which the function must take from least to most messages.
func ParseTaken(a *Answer, least, most int) (t Taken, err error) {
	for b := a.Taken; len(b) > 0 && err == nil; {
		var f protofield.Field
		f, b, err = protofield.Next(b)
		switch {
		case err != nil:
		case f.IsBytes(1):
			t.lengths = f.Value
		case f.IsBytes(2):
			err = t.parseWritten(f.Value)
		}
	}
	if n := t.Messages(); err != nil || n < max(least, 1) || n > most || !t.accountsFor(a) {
		return Taken{}, errTaken
	}
	return t, nil
}

func (t *Taken) accountsFor(a *Answer) bool {
	for _, message := range t.Written {
		if message < 0 || message >= t.Messages() {
			return false
		}
	}
	for list, all := range listLengths(a) {
		before := 0
		for message := range t.Messages() {
			n := t.length(EffectList(list), message)
			if n < before {
				return false
			}
			before = n
		}
		if before != all {
			return false
		}
	}
	return true
}

func (t *Taken) parseWritten(b []byte) (err error) {
	k, message := StateKey{}, 0
	for len(b) > 0 && err == nil {
		var f protofield.Field
		f, b, err = protofield.Next(b)
		switch {
		case f.IsBytes(1):
			k.Name = string(f.Value)
		case f.IsBytes(2):
			k.Key = string(f.Value)
		case f.IsVarint(3):
			message = int(f.Varint())
		}
	}
	t.NoteWrite(k, message)
	return err
}

// NoteWrite adds to Written.
func (t *Taken) NoteWrite(k StateKey, message int) {
	if t.Written == nil {
		t.Written = map[StateKey]int{}
	}
	t.Written[k] = message
}
