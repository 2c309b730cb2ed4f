package web

import (
	"bytes"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task/rows"
	"github.com/statefun-kafka/statefun-kafka/internal/task/states"
)

// Requests are the web requests of one partition.
type Requests struct {
	// Changed is told of each change of a request, or why a request could not be read.
	Changed func(r *Request, err error)

	rows   *rows.Overlay
	states *states.Backend // Its sweep finds the requests whose time is over.
	// open caches at most openInMemory open requests. Each equals its row, and is never changed.
	open map[protocol.Address]*Request
}

// New returns the requests among the rows of a partition. Changed may be nil.
func New(overlay *rows.Overlay, backend *states.Backend, changed func(*Request, error)) *Requests {
	if changed == nil {
		changed = func(*Request, error) {}
	}
	return &Requests{Changed: changed, rows: overlay, states: backend, open: map[protocol.Address]*Request{}}
}

// Get returns how a request stands, with what is not committed yet; nil if there is none, or its time is over.
func (rs *Requests) Get(a protocol.Address, stored Stored, now time.Time) (*Request, error) {
	r, err := rs.find(a, stored)
	if r != nil && !now.Before(r.Until) {
		return nil, err
	}
	return r, err
}

// IsCommitted reports whether what Get says of a request is committed.
func (rs *Requests) IsCommitted(a protocol.Address) bool {
	key := Key(a)
	_, uncommitted := rs.rows.Uncommitted(key)
	return !uncommitted
}

func (rs *Requests) find(a protocol.Address, stored Stored) (*Request, error) {
	if r := rs.open[a]; r != nil {
		return r, nil
	}
	key := Key(a)
	row, known := rs.rows.Uncommitted(key)
	if !known {
		row = stored.Row
	}
	if !known && !stored.Read {
		var err error
		if row, err = rs.rows.Get(key); err != nil {
			return nil, err
		}
	}
	if row == nil {
		return nil, nil
	}
	return Parse(a, row)
}

// Put writes the row of a request, and tells the worker of it.
func (rs *Requests) Put(r *Request) {
	row := state.AppendValue(make([]byte, 0, headerBytes+len(stateType)+len(r.Type)+len(r.Value)+16), state.Value{Type: stateType})
	rs.rows.Put(Key(r.Address), r.append(row))
	rs.states.PutExpiry(r.Address, stateName, r.Until)
	delete(rs.open, r.Address) // also if it is an old one of the same number, for which there is no room any more
	if r.Status == Open && len(rs.open) < openInMemory {
		rs.open[r.Address] = r
	}
	rs.Changed(r, nil)
}

// Answer ends a message to a request of a web client: it is the answer, unless there is one.
func (rs *Requests) Answer(e protocol.Envelope, nowMillis int64) {
	r, err := rs.find(e.Target, Stored{})
	if err != nil {
		rs.Changed(nil, err)
		return
	}
	rs.rows.Touch()
	if r == nil || r.Status != Open {
		return
	}
	_, argument, err := protocol.ParseInvocation(protocol.WithoutTrace(e.Invocation)) // It skips an origin.
	if err != nil {
		rs.Changed(nil, err)
		return
	}
	typename, _, value, err := protocol.ParseTypedValue(argument)
	if err != nil {
		rs.Changed(nil, err)
		return
	}
	rs.end(r, Answered, typename, value, nowMillis)
}

// end writes how an open request has ended.
func (rs *Requests) end(r *Request, s Status, typename string, value []byte, nowMillis int64) {
	ended := *r // others may have the open one
	ended.Status, ended.Type, ended.Value, ended.Until = s, typename, value, time.UnixMilli(nowMillis).Add(r.Keep)
	rs.Put(&ended)
}

// Reopen opens a request again whose message was given up and comes back as a replayed dead letter, so that the function's answer counts.
func (rs *Requests) Reopen(target protocol.Address, invocation []byte, nowMillis int64) {
	// Every message between functions comes by here. The namespace of its caller follows two tags and two lengths.
	head := protocol.WithoutTrace(invocation)
	if !bytes.Contains(head[:min(len(head), len(protocol.HTTPNamespace)+8)], []byte(protocol.HTTPNamespace)) {
		return
	}
	request := Caller(target, invocation)
	if request == nil {
		return
	}
	now := time.UnixMilli(nowMillis)
	r, err := rs.Get(*request, Stored{}, now)
	if err != nil {
		rs.Changed(nil, err)
	}
	if r != nil && r.Status == GivenUp {
		open := *r
		open.Status, open.Value, open.Until = Open, nil, now.Add(max(r.Keep, OpenFor))
		rs.Put(&open)
	}
}

// GiveUp ends the request of the web client who has sent a message that was given up, if it is one's. It has to be called for every
// message that ends without the function.
func (rs *Requests) GiveUp(message *protocol.Envelope, now time.Time) {
	if request := Caller(message.Target, message.Invocation); request != nil {
		rs.Refuse(*request, "", now)
	}
}

// Refuse ends a request whose message is given up. A reason says why the message is invalid, and is for the client. Refuse reports
// false if the request is not open, so that no client will learn of it.
func (rs *Requests) Refuse(request protocol.Address, reason string, now time.Time) bool {
	r, err := rs.find(request, Stored{})
	if err != nil {
		rs.Changed(nil, err)
	}
	if r == nil || r.Status != Open {
		return false
	}
	rs.end(r, GivenUp, "", []byte(reason), now.UnixMilli())
	return true
}

// Sweep deletes a request whose time is over.
func (rs *Requests) Sweep(a protocol.Address, expiry []byte) {
	delete(rs.open, a)
	rs.rows.Put(append([]byte(nil), expiry...), nil)
	rs.rows.Put(Key(a), nil)
}
