package protocol

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
)

// A worker writes requests and reads answers. Recorded calls need the reverse of both, in the 3.x protocol.

// A Request is a ToFunction taken apart. Values and Invocations are views of its bytes.
type Request struct {
	Target      Address
	States      []StateValue
	Invocations [][]byte
}

var errNoBatch = errors.New("parse request: it has no batch of invocations")

// ParseRequest is the reverse of AppendToFunction.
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

// AppendAnswer is the reverse of ParseAnswer, for an answer that is not Incomplete.
func AppendAnswer(dst []byte, a *Answer) []byte {
	var result, part []byte
	for i := range a.Mutations {
		part = appendMutation(part[:0], &a.Mutations[i])
		result = appendBytes(result, 1, part)
	}
	for _, m := range a.Messages {
		part = appendBytes(appendTarget(part[:0], 1, m.Target), 2, m.Argument)
		result = appendBytes(result, 2, part)
	}
	for i := range a.Delayed {
		part = appendDelayed(part[:0], &a.Delayed[i])
		result = appendBytes(result, 3, part)
	}
	for _, m := range a.Egresses {
		part = appendBytes(appendText(appendText(part[:0], 1, m.Egress.Namespace), 2, m.Egress.Name), 3, m.Argument)
		result = appendBytes(result, 4, part)
	}
	return appendBytes(dst, invocationResult, result)
}

func appendMutation(dst []byte, m *Mutation) []byte {
	if m.Delete {
		return appendText(dst, 2, m.Name)
	}
	dst = appendText(appendNumber(dst, 1, 1), 2, m.Name)
	return AppendTypedValue(appendHead(dst, 3, SizeTypedValue(m.Type, m.Value)), m.Type, m.Value)
}

func appendDelayed(dst []byte, m *DelayedMessage) []byte {
	if m.Cancel {
		return appendText(appendNumber(dst, 10, 1), 11, m.Token)
	}
	dst = appendTarget(appendNumber(dst, 1, uint64(m.Delay.Milliseconds())), 2, m.Target)
	return appendText(appendBytes(dst, 3, m.Argument), 11, m.Token)
}

func appendTarget(dst []byte, num protowire.Number, a Address) []byte {
	return AppendAddress(appendHead(dst, num, sizeAddress(a)), a)
}

func appendNumber(dst []byte, num protowire.Number, n uint64) []byte {
	return protowire.AppendVarint(protowire.AppendTag(dst, num, protowire.VarintType), n)
}
