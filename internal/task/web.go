package task

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// A web client sends a message to an address and waits for an answer. What becomes of its request is one row, a state value of the address
// protocol.HTTPNamespace/REQUEST with the id of the target: so it is in the target's partition, also after a rescale, and versions that
// know no such requests keep it. The row is written in the transaction that has the message, and once more in that of the answer. An
// answer is a message to that address, which ends here and never waits in a queue: the first one counts.

const (
	webState = "request"
	webType  = "statefun-kafka.v1/web-request"

	// webVersion is the first byte of a row's value. A build refuses a row of a version that it does not know.
	webVersion = 1
	// webSizes are the bytes of a row before the answer.
	webSizes = 1 + 1 + 8 + 8 + webHash + webContent

	webHash    = 16
	webContent = 32

	// openInMemory is how many open requests of a partition are kept in memory. The rows of others are read when their answers come.
	openInMemory = 4096
)

// WebOpenFor is how long a function may take at least, however briefly its answer is kept then.
const WebOpenFor = 24 * time.Hour

// WebStatus is how a request of a web client stands.
type WebStatus byte

// The statuses, as rows have them.
const (
	WebOpen     WebStatus = iota + 1 // no function has answered yet
	WebTaken                         // its message is sent, and nobody waits for an answer
	WebAnswered                      // a function has answered
	WebGivenUp                       // its message was given up, so no answer will come unless its dead letter is replayed
)

// WebRequest is what is kept of a request of a web client.
type WebRequest struct {
	// Address is that of the request.
	Address protocol.Address
	Status  WebStatus
	// Until is when the row may go, and Keep how long it stays after the answer.
	Until time.Time
	Keep  time.Duration
	// Sender tells who may see the answer, and Content what was sent. Both are hashes.
	Sender  [webHash]byte
	Content [webContent]byte
	// Type and Value are the answer. With WebGivenUp, a Value says why the message is invalid. That is no status of its own, so that older
	// workers understand the row.
	Type  string
	Value []byte
}

// Stored is what a goroutine beside the loop has read of a request's row, to spare the loop a look at the disk. The zero value: it has not
// looked, or the store has changed since.
type Stored struct {
	Row  []byte // nil: there is none
	Read bool
}

// IsWebRequest reports whether an address is a request of a web client.
func IsWebRequest(a *protocol.Address) bool { return a.Type.Namespace == protocol.HTTPNamespace }

// IsWebState reports whether a state is what is kept of a request of a web client, and none of a function.
func IsWebState(a *protocol.Address, name string) bool { return IsWebRequest(a) && name == webState }

// WebRow is the key of the row that a request has.
func WebRow(a protocol.Address) []byte { return valueKey(a, webState) }

func (r *WebRequest) append(dst []byte) []byte {
	dst = append(dst, webVersion, byte(r.Status))
	dst = binary.BigEndian.AppendUint64(dst, uint64(r.Until.UnixMilli()))
	dst = binary.BigEndian.AppendUint64(dst, uint64(r.Keep.Milliseconds()))
	dst = append(append(dst, r.Sender[:]...), r.Content[:]...)
	dst = append(binary.AppendUvarint(dst, uint64(len(r.Type))), r.Type...)
	return append(dst, r.Value...)
}

var errWebRow = errors.New("malformed")

func parseWeb(a protocol.Address, row []byte) (*WebRequest, error) {
	v, err := state.ParseValue(row)
	if err != nil {
		return nil, err
	}
	b := v.Bytes
	switch {
	case len(b) == 0:
		return nil, fmt.Errorf("read the row of web request %s: %w", a, errWebRow)
	case b[0] != webVersion:
		return nil, fmt.Errorf("read the row of web request %s: %w", a, protocol.UnknownVersion(b[0], webVersion))
	case len(b) < webSizes:
		return nil, fmt.Errorf("read the row of web request %s: %w", a, errWebRow)
	}
	r := &WebRequest{
		Address: a, Status: WebStatus(b[1]), Until: time.UnixMilli(int64(binary.BigEndian.Uint64(b[2:]))),
		Keep: time.Duration(binary.BigEndian.Uint64(b[10:])) * time.Millisecond,
	}
	b = b[18:]
	b = b[copy(r.Sender[:], b):]
	b = b[copy(r.Content[:], b):]
	size, n := binary.Uvarint(b)
	if n <= 0 || size > uint64(len(b)-n) {
		return nil, fmt.Errorf("read the row of web request %s: %w", a, errWebRow)
	}
	r.Type, r.Value = string(b[n:n+int(size)]), b[n+int(size):]
	return r, nil
}

// BeginWeb takes in a request of a web client with its message: both are in the next transaction. If there is one at its address already
// nothing changes, and before is that one.
func (t *Task) BeginWeb(r *WebRequest, message protocol.Envelope, stored Stored, now time.Time) (before *WebRequest, err error) {
	before, err = t.Web(r.Address, stored, now)
	if before != nil || err != nil {
		return before, err
	}
	t.ReplaceWeb(r, message, now)
	return nil, nil
}

// ReplaceWeb is BeginWeb for a request that takes the place of the one at its address.
func (t *Task) ReplaceWeb(r *WebRequest, message protocol.Envelope, now time.Time) {
	t.putWeb(r)
	t.Deliver(message, now.UnixMilli())
}

// Web is how a request stands, with what is not committed yet; nil if there is none, or its time is over.
func (t *Task) Web(a protocol.Address, stored Stored, now time.Time) (*WebRequest, error) {
	r, err := t.findWeb(a, stored)
	if r != nil && !now.Before(r.Until) {
		return nil, err
	}
	return r, err
}

// IsWebCommitted reports whether what Web says of a request is committed.
func (t *Task) IsWebCommitted(a protocol.Address) bool {
	key := WebRow(a)
	_, uncommitted := t.overlay.get(key)
	return !uncommitted
}

func (t *Task) findWeb(a protocol.Address, stored Stored) (*WebRequest, error) {
	if r := t.openWeb[a]; r != nil {
		return r, nil
	}
	key := WebRow(a)
	row, known := t.overlay.get(key)
	if !known {
		row = stored.Row
	}
	if !known && !stored.Read {
		var err error
		if row, err = t.lookup(key); err != nil {
			return nil, err
		}
	}
	if row == nil {
		return nil, nil
	}
	return parseWeb(a, row)
}

// putWeb writes the row of a request, and tells the worker of it.
func (t *Task) putWeb(r *WebRequest) {
	row := state.AppendValue(make([]byte, 0, webSizes+len(webType)+len(r.Type)+len(r.Value)+16), state.Value{Type: webType})
	t.put(WebRow(r.Address), r.append(row))
	t.putExpiry(r.Address, webState, r.Until) // not by stamp, which notes each function
	delete(t.openWeb, r.Address)              // also if it is an old one of the same number, for which there is no room any more
	if r.Status == WebOpen && len(t.openWeb) < openInMemory {
		t.openWeb[r.Address] = r
	}
	t.WebChanged(r, nil)
}

// answerWeb ends a message to a request of a web client: it is the answer, unless there is one.
func (t *Task) answerWeb(e protocol.Envelope, nowMillis int64) {
	r, err := t.findWeb(e.Target, Stored{})
	if err != nil {
		t.WebChanged(nil, err)
		return
	}
	t.touched = true
	if r == nil || r.Status != WebOpen {
		return
	}
	message, _ := CutOrigin(e.Invocation)
	_, argument, err := protocol.ParseInvocation(protocol.WithoutTrace(message))
	if err != nil {
		t.WebChanged(nil, err)
		return
	}
	typename, _, value, err := protocol.ParseTypedValue(argument)
	if err != nil {
		t.WebChanged(nil, err)
		return
	}
	t.endWeb(r, WebAnswered, typename, value, nowMillis)
}

// endWeb writes how an open request has ended.
func (t *Task) endWeb(r *WebRequest, s WebStatus, typename string, value []byte, nowMillis int64) {
	ended := *r // others may have the open one
	ended.Status, ended.Type, ended.Value, ended.Until = s, typename, value, time.UnixMilli(nowMillis).Add(r.Keep)
	t.putWeb(&ended)
}

// WebCaller returns the request of the web client that has sent a message to an address, or nil if no web client has.
func WebCaller(target protocol.Address, invocation []byte) *protocol.Address {
	caller, _, err := protocol.ParseInvocation(protocol.WithoutTrace(invocation))
	if err != nil || caller == nil || !IsWebRequest(caller) || caller.ID != target.ID {
		return nil // a malformed message has no web client
	}
	return caller
}

// reopenWeb opens a request again whose message was given up and comes back as a replayed dead letter, so that the function's answer counts.
func (t *Task) reopenWeb(target protocol.Address, invocation []byte, nowMillis int64) {
	// Every message between functions comes by here. The namespace of its caller follows two tags and two lengths.
	head := protocol.WithoutTrace(invocation)
	if !bytes.Contains(head[:min(len(head), len(protocol.HTTPNamespace)+8)], []byte(protocol.HTTPNamespace)) {
		return
	}
	request := WebCaller(target, invocation)
	if request == nil {
		return
	}
	now := time.UnixMilli(nowMillis)
	r, err := t.Web(*request, Stored{}, now)
	if err != nil {
		t.WebChanged(nil, err)
	}
	if r != nil && r.Status == WebGivenUp {
		open := *r
		open.Status, open.Value, open.Until = WebOpen, nil, now.Add(max(r.Keep, WebOpenFor))
		t.putWeb(&open)
	}
}

// GiveUpWeb ends the request of the web client who has sent a message that was given up, if it is one's. It has to be called for every
// message that ends without the function.
func (t *Task) GiveUpWeb(message *protocol.Envelope, now time.Time) {
	if request := WebCaller(message.Target, message.Invocation); request != nil {
		t.RefuseWeb(*request, "", now)
	}
}

// RefuseWeb ends a request whose message is given up. A reason says why the message is invalid, and is for the client. RefuseWeb reports
// false if the request is not open, so that no client will learn of it.
func (t *Task) RefuseWeb(request protocol.Address, reason string, now time.Time) bool {
	r, err := t.findWeb(request, Stored{})
	if err != nil {
		t.WebChanged(nil, err)
	}
	if r == nil || r.Status != WebOpen {
		return false
	}
	t.endWeb(r, WebGivenUp, "", []byte(reason), now.UnixMilli())
	return true
}

// sweepWeb deletes a request whose time is over.
func (t *Task) sweepWeb(a protocol.Address, expiry []byte) {
	delete(t.openWeb, a)
	t.put(append([]byte(nil), expiry...), nil)
	t.put(WebRow(a), nil)
}
