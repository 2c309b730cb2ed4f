package protocol

import (
	"errors"
	"fmt"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/protofield"
)

// A worker writes requests. Recorded calls need the reverse, in the 3.x protocol.

var errNoBatch = errors.New("parse request: it has no batch of invocations")

// ParseRequest is the reverse of AppendToFunction. Values and Invocations are views of b.
func ParseRequest(b []byte) (r Request, err error) {
	err = eachOfBatch(b, func(f protofield.Field) (more bool, err error) {
		switch {
		case f.IsBytes(1):
			r.Target, err = ParseAddress(f.Value)
		case f.IsBytes(2):
			r.States = append(r.States, StateValue{})
			err = parseState(f.Value, &r.States[len(r.States)-1])
		case f.IsBytes(3):
			r.Invocations = append(r.Invocations, f.Value)
		}
		return true, err
	})
	return r, err
}

// RequestTarget reads no more of a request of AppendToFunction than whom it is for.
func RequestTarget(b []byte) (target Address, err error) {
	err = eachOfBatch(b, func(f protofield.Field) (more bool, err error) {
		if f.IsBytes(1) {
			target, err = ParseAddress(f.Value)
		}
		return !f.IsBytes(1), err
	})
	return target, err
}

func eachOfBatch(b []byte, visit func(protofield.Field) (more bool, err error)) error {
	batch, _, err := protofield.Next(b)
	if err != nil || !batch.IsBytes(invocationBatch) {
		return errNoBatch
	}
	for rest, more := batch.Value, true; len(rest) > 0 && more; {
		var f protofield.Field
		if f, rest, err = protofield.Next(rest); err == nil {
			more, err = visit(f)
		}
		if err != nil {
			return fmt.Errorf("parse request: %w", err)
		}
	}
	return nil
}

func parseState(b []byte, s *StateValue) (err error) {
	for len(b) > 0 && err == nil {
		var f protofield.Field
		f, b, err = protofield.Next(b)
		switch {
		case f.IsBytes(1):
			err = copyName(f, &s.Name)
		case f.IsBytes(2):
			s.Type, s.Present, s.Value, err = ParseTypedValue(f.Value)
		}
	}
	return err
}
