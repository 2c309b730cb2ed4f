// Package web keeps the requests of web clients, each of which sends a message and waits for an answer.
//
// A request is one row: a state value of the address protocol.HTTPNamespace/REQUEST with the id of
// the target. So the row is in the target's partition, also after a rescale, and versions that know
// no such requests keep it. It is written in the transaction that has the message, and once more in
// that of the answer. An answer is a message to that address, which ends here and never waits in a
// queue. The first answer counts.
package web

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task/rows"
)

const (
	stateName = "request"
	stateType = "statefun-kafka.v1/web-request"

	// version is the first byte of a row's value. A build refuses a row of a version that it does not know.
	version = 1
	// headerBytes are the bytes of a row before the answer.
	headerBytes = 1 + 1 + 8 + 8 + senderBytes + contentBytes

	senderBytes  = 16
	contentBytes = 32

	// openInMemory is how many open requests of a partition are kept in memory. The rows of others are read when their answers come.
	openInMemory = 4096
)

// OpenFor is how long a function may take at least, however briefly its answer is kept then.
const OpenFor = 24 * time.Hour

// Status is how a request of a web client stands.
type Status byte

// The statuses, as rows have them.
const (
	Open     Status = iota + 1 // no function has answered yet
	Taken                      // its message is sent, and nobody waits for an answer
	Answered                   // a function has answered
	GivenUp                    // its message was given up, so no answer will come unless its dead letter is replayed
)

// Request is what is kept of a request of a web client.
type Request struct {
	// Address is that of the request.
	Address protocol.Address
	Status  Status
	// Until is when the row may go, and Keep how long it stays after the answer.
	Until time.Time
	Keep  time.Duration
	// Sender tells who may see the answer, and Content what was sent. Both are hashes.
	Sender  [senderBytes]byte
	Content [contentBytes]byte
	// Type and Value are the answer. With GivenUp, a Value says why the message is invalid. Stored rows have no status of its
	// own for that.
	Type  string
	Value []byte
}

// Stored is what a goroutine beside the loop has read of a request's row, to spare the loop a look at the disk. The zero value: it has not
// looked, or the store has changed since.
type Stored struct {
	Row  []byte // nil: there is none
	Read bool
}

// IsRequest reports whether an address is a request of a web client.
func IsRequest(a *protocol.Address) bool { return a.Type.Namespace == protocol.HTTPNamespace }

// IsState reports whether a state is what is kept of a request of a web client, and none of a function.
func IsState(a *protocol.Address, name string) bool { return IsRequest(a) && name == stateName }

// Key is the key of the row that a request has.
func Key(a protocol.Address) []byte { return rows.ValueKey(a, stateName) }

func (r *Request) append(dst []byte) []byte {
	dst = append(dst, version, byte(r.Status))
	dst = binary.BigEndian.AppendUint64(dst, uint64(r.Until.UnixMilli()))
	dst = binary.BigEndian.AppendUint64(dst, uint64(r.Keep.Milliseconds()))
	dst = append(append(dst, r.Sender[:]...), r.Content[:]...)
	dst = append(binary.AppendUvarint(dst, uint64(len(r.Type))), r.Type...)
	return append(dst, r.Value...)
}

var errMalformed = errors.New("malformed")

// Parse decodes the row of a request.
func Parse(a protocol.Address, row []byte) (*Request, error) {
	v, err := state.ParseValue(row)
	if err != nil {
		return nil, err
	}
	b := v.Bytes
	switch {
	case len(b) == 0:
		return nil, fmt.Errorf("read the row of web request %s: %w", a, errMalformed)
	case b[0] != version:
		return nil, fmt.Errorf("read the row of web request %s: %w", a, protocol.UnknownVersion(b[0], version))
	case len(b) < headerBytes:
		return nil, fmt.Errorf("read the row of web request %s: %w", a, errMalformed)
	}
	r := &Request{
		Address: a, Status: Status(b[1]), Until: time.UnixMilli(int64(binary.BigEndian.Uint64(b[2:]))),
		Keep: time.Duration(binary.BigEndian.Uint64(b[10:])) * time.Millisecond,
	}
	b = b[18:]
	b = b[copy(r.Sender[:], b):]
	b = b[copy(r.Content[:], b):]
	size, n := binary.Uvarint(b)
	if n <= 0 || size > uint64(len(b)-n) {
		return nil, fmt.Errorf("read the row of web request %s: %w", a, errMalformed)
	}
	r.Type, r.Value = string(b[n:n+int(size)]), b[n+int(size):]
	return r, nil
}

// Caller returns the request of the web client that has sent a message to an address, or nil if no web client has.
func Caller(target protocol.Address, invocation []byte) *protocol.Address {
	caller, _, err := protocol.ParseInvocation(protocol.WithoutTrace(invocation))
	if err != nil || caller == nil || !IsRequest(caller) || caller.ID != target.ID {
		return nil // a malformed message has no web client
	}
	return caller
}
