package protocol

import (
	"errors"
	"fmt"
)

// A worker writes requests. Recorded calls need the reverse, in the 3.x protocol.

var errNoBatch = errors.New("parse request: it has no batch of invocations")

// ParseRequest is the reverse of AppendToFunction. Values and Invocations are views of b.
func ParseRequest(b []byte) (r Request, err error) {
	err = eachOfBatch(b, func(f field) (more bool, err error) {
		switch {
		case f.isBytes(1):
			r.Target, err = ParseAddress(f.value)
		case f.isBytes(2):
			r.States = append(r.States, StateValue{})
			err = parseState(f.value, &r.States[len(r.States)-1])
		case f.isBytes(3):
			r.Invocations = append(r.Invocations, f.value)
		}
		return true, err
	})
	return r, err
}

// RequestTarget reads no more of a request of AppendToFunction than whom it is for.
func RequestTarget(b []byte) (target Address, err error) {
	err = eachOfBatch(b, func(f field) (more bool, err error) {
		if f.isBytes(1) {
			target, err = ParseAddress(f.value)
		}
		return !f.isBytes(1), err
	})
	return target, err
}

func eachOfBatch(b []byte, visit func(field) (more bool, err error)) error {
	batch, _, err := nextField(b)
	if err != nil || !batch.isBytes(invocationBatch) {
		return errNoBatch
	}
	for rest, more := batch.value, true; len(rest) > 0 && more; {
		var f field
		if f, rest, err = nextField(rest); err == nil {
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
		var f field
		f, b, err = nextField(b)
		switch {
		case f.isBytes(1):
			err = f.copyTo(&s.Name)
		case f.isBytes(2):
			s.Type, s.Present, s.Value, err = ParseTypedValue(f.value)
		}
	}
	return err
}
