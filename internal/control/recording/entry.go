package recording

import (
	"encoding/binary"
	"errors"
	"math"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// An Entry is a recorded call whose request and answer are still bytes, in the 3.x protocol. A page stores it as a string with:
//
//	outcome:1 generation:1 flags:1 time-µs:8 uvarint(took-µs) string(note) string(request) string(answer) uvarint(n) n × origin
//	origin: string(topic) uvarint(partition) uvarint(offset)
//
// A string is uvarint(length) and bytes, and integers are big endian. Readers ignore what follows, so new fields go to the end.
type Entry struct {
	Head
	Request, Answer []byte
	// Origins has one for each input, with an empty topic where it has none.
	Origins []Origin
}

// The flags of an entry.
const (
	flagMasked = 1 << iota
	flagOmitted
	flagPartial
)

var errDamaged = errors.New("the recorded calls are damaged, or another program has written to their topic")

// Target reads the address of the call, which is much quicker than taking all of it apart.
func (e *Entry) Target() (protocol.Address, error) { return protocol.RequestTarget(e.Request) }

// Append appends the entry as ParseEntry reads it.
func (e *Entry) Append(dst []byte) []byte {
	dst = append(dst, byte(e.Outcome), byte(e.Generation), flag(e.Masked, flagMasked)|flag(e.Omitted, flagOmitted)|flag(e.Partial, flagPartial))
	dst = binary.BigEndian.AppendUint64(dst, uint64(e.Time.UnixMicro()))
	dst = binary.AppendUvarint(dst, uint64(max(e.Took.Microseconds(), 0)))
	dst = appendString(appendString(appendString(dst, e.Note), e.Request), e.Answer)
	dst = binary.AppendUvarint(dst, uint64(len(e.Origins)))
	for _, o := range e.Origins {
		dst = binary.AppendUvarint(binary.AppendUvarint(appendString(dst, o.Topic), uint64(o.Partition)), uint64(o.Offset))
	}
	return dst
}

func flag(is bool, bit byte) byte {
	if is {
		return bit
	}
	return 0
}

// ParseEntry reads one entry. Its request and answer are views of b.
func ParseEntry(b []byte) (Entry, error) {
	r := reader{rest: b}
	fixed := r.take(11)
	if r.failed {
		return Entry{}, errDamaged
	}
	e := Entry{Head: Head{
		Outcome: Outcome(fixed[0]), Generation: protocol.Generation(fixed[1]),
		Masked: fixed[2]&flagMasked != 0, Omitted: fixed[2]&flagOmitted != 0, Partial: fixed[2]&flagPartial != 0,
		Time: time.UnixMicro(int64(binary.BigEndian.Uint64(fixed[3:]))),
	}}
	e.Took = time.Duration(r.number(math.MaxInt64/1000)) * time.Microsecond
	e.Note, e.Request, e.Answer = string(r.string()), r.string(), r.string()
	last := ""
	for n := r.number(uint64(len(r.rest))); n > 0 && !r.failed; n-- {
		if topic := r.string(); string(topic) != last {
			last = string(topic)
		}
		e.Origins = append(e.Origins, Origin{Topic: last, Partition: int32(r.number(math.MaxInt32)), Offset: int64(r.number(math.MaxInt64))})
	}
	if r.failed || e.Generation > protocol.Generation2 {
		return Entry{}, errDamaged
	}
	return e, nil
}

func appendString[T string | []byte](dst []byte, s T) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(s))), s...)
}

// reader takes stored bytes apart. Once it has failed it gives nothing.
type reader struct {
	rest   []byte
	failed bool
}

func (r *reader) take(n uint64) []byte {
	if r.failed || n > uint64(len(r.rest)) {
		r.failed = true
		return nil
	}
	b := r.rest[:n:n]
	r.rest = r.rest[n:]
	return b
}

func (r *reader) number(most uint64) uint64 {
	n, size := binary.Uvarint(r.rest)
	if r.failed || size <= 0 || n > most {
		r.failed = true
		return 0
	}
	r.rest = r.rest[size:]
	return n
}

func (r *reader) string() []byte { return r.take(r.number(math.MaxInt32)) }
