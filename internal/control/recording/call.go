// Package recording is the stored form of recorded calls: what a function was sent, what it answered, and where calls are missing.
//
// Each record of the topic of recorded calls is a Page, written in the transaction that has the effects of its calls, to the partition
// that has their addresses. The package does no I/O.
//
//	call.go   a call as people and programs look at it, and what is hidden of it
//	entry.go  a call as bytes
//	maps.go   the entries of a map that a call has read and changed
//	page.go   the calls of one transaction and partition; runs, by which gaps are found
package recording

import (
	"fmt"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/statenames"
)

// An Outcome says what became of a call. A later version may store others.
type Outcome byte

// The outcomes, as they are stored.
const (
	// Answered: the answer took effect.
	Answered Outcome = 'a'
	// Failed: the call had no effect, and its inputs wait. Only the first failure in a row is recorded.
	Failed Outcome = 'f'
	// GivenUp: the call had no effect, and its inputs became dead letters or were skipped.
	GivenUp Outcome = 'g'
	// Changed is no call: an operator has changed states. Only those states are in it, and no inputs.
	Changed Outcome = 'o'
)

// String returns the word that people and JSON see.
func (o Outcome) String() string {
	switch o {
	case Answered:
		return "answered"
	case Failed:
		return "failed"
	case GivenUp:
		return "given-up"
	case Changed:
		return "changed"
	}
	return "unknown"
}

// Head is what is known of a call beside its request and its answer.
type Head struct {
	Outcome Outcome
	// Generation is the protocol that the function spoke. What is recorded has the form of 3.x in any case.
	Generation protocol.Generation
	// Masked says that values are hidden by a mask, Omitted that the call was too large to be recorded with all its values. Those values have
	// the type HiddenType. Partial says that its states, inputs and effects are missing: it was too large even without values, or FailedOverStates.
	Masked, Omitted, Partial bool
	// Time is when the worker applied the outcome, by its own clock, and Took how long the call had lasted.
	Time time.Time
	Took time.Duration
	// Note is the error of a call that failed, and what the operator did of a change.
	Note string
}

// A Call is one recorded call, taken apart. Its bytes are views of its entry.
type Call struct {
	Head
	Target protocol.Address
	// States are those that the function had declared, as they were before the call. MapOf reads those that are maps.
	States []protocol.StateValue
	Inputs []Input
	// Answer is empty unless the outcome is Answered or Changed.
	Answer protocol.Answer
}

// An Input is one message of a call.
type Input struct {
	Caller   *protocol.Address // nil: it came from outside
	Argument []byte            // an encoded TypedValue
	Origin   *Origin           // nil: it was no record of an ingress
}

// Origin is where the ingress record lies that an input was.
type Origin struct {
	Topic     string
	Partition int32
	Offset    int64
}

// HiddenType is the type of a value that was not recorded. The value is the name of the type that it had.
const HiddenType = "statefun-kafka.v1/masked"

// Whole reports whether the call has all its values, so that it can be made again.
func (c *Call) Whole() bool { return !c.Masked && !c.Omitted && !c.Partial }

// FailedOverStates reports whether the call failed before the worker had read all its states. Such a
// call is Partial and has a note, whereas a call that is Partial for its size has none.
func (c *Call) FailedOverStates() bool {
	return c.Partial && c.Note != "" && (c.Outcome == Failed || c.Outcome == GivenUp)
}

// Invocations are the inputs as a request has them.
func (c *Call) Invocations() [][]byte {
	list := make([][]byte, len(c.Inputs))
	for i, in := range c.Inputs {
		list[i] = protocol.AppendInvocation(nil, in.Caller, in.Argument)
	}
	return list
}

// Call takes an entry apart.
func (e *Entry) Call() (Call, error) {
	request, err := protocol.ParseRequest(e.Request)
	if err != nil {
		return Call{}, fmt.Errorf("recorded call: %w", err)
	}
	c := Call{Head: e.Head, Target: request.Target, States: statenames.WithoutMarks(request.States), Inputs: make([]Input, len(request.Invocations))}
	for i, invocation := range request.Invocations {
		in := &c.Inputs[i]
		if in.Caller, in.Argument, err = protocol.ParseInvocation(invocation); err != nil {
			return Call{}, fmt.Errorf("recorded call of %s: %w", c.Target, err)
		}
		if i < len(e.Origins) && e.Origins[i].Topic != "" {
			in.Origin = &e.Origins[i]
		}
	}
	if c.Answer, err = protocol.ParseAnswer(e.Answer); err != nil {
		return Call{}, fmt.Errorf("recorded call of %s: %w", c.Target, err)
	}
	return c, nil
}

// Entry puts a call together.
func (c *Call) Entry() Entry {
	e := Entry{Head: c.Head, Request: protocol.AppendToFunction(nil, c.Target, c.States, c.Invocations()), Answer: protocol.AppendAnswer(nil, &c.Answer)}
	for _, in := range c.Inputs {
		var o Origin
		if in.Origin != nil {
			o = *in.Origin
		}
		e.Origins = append(e.Origins, o)
	}
	return e
}

// Mask hides the values of the states, types and egresses whose names masks selects. The error of a masked call goes too: functions put
// values into their errors.
func (c *Call) Mask(masks func(name string) bool) {
	selects := func(name, typename string, _ int) bool {
		return name != "" && masks(name) || slices.ContainsFunc(typeNames(typename), masks)
	}
	if c.hide(selects) {
		c.Masked = true
	}
	if c.Masked && c.Outcome != Changed {
		c.Note = ""
	}
}

// EachName visits the names that Mask asks for: of the states and egresses that have values, and of the types of all values.
func (c *Call) EachName(visit func(name string)) {
	c.hide(func(name, typename string, _ int) bool {
		if name != "" {
			visit(name)
		}
		for _, one := range typeNames(typename) {
			visit(one)
		}
		return false
	})
}

// Omit hides the values of more than so many bytes.
func (c *Call) Omit(above int) {
	if c.hide(func(_, _ string, size int) bool { return size > above }) {
		c.Omitted = true
	}
}

// hide replaces the values that selects chooses, and reports whether there were any. The name is a state's or an egress's, and empty for a message.
func (c *Call) hide(selects func(name, typename string, size int) bool) (some bool) {
	value := func(name string, typename *string, bytes *[]byte) {
		if *typename != HiddenType && selects(name, *typename, len(*bytes)) {
			*typename, *bytes, some = HiddenType, []byte(*typename), true
		}
	}
	argument := func(name string, typed *[]byte) { // its headers go with it
		typename, _, _, _ := protocol.ParseTypedValue(*typed) // what cannot be read is selected by its name or size alone
		if typename != HiddenType && selects(name, typename, len(*typed)) {
			*typed, some = protocol.AppendTypedValue(nil, HiddenType, []byte(typename)), true
		}
	}
	for i := range c.States {
		if s := &c.States[i]; s.Present {
			value(s.Name, &s.Type, &s.Value)
		}
	}
	for i := range c.Answer.Mutations {
		if m := &c.Answer.Mutations[i]; !m.Delete {
			value(m.Name, &m.Type, &m.Value)
		}
	}
	for i := range c.Inputs {
		argument("", &c.Inputs[i].Argument)
	}
	for i := range c.Answer.Messages {
		argument("", &c.Answer.Messages[i].Argument)
	}
	for i := range c.Answer.Delayed {
		if d := &c.Answer.Delayed[i]; !d.Cancel {
			argument("", &d.Argument)
		}
	}
	for i := range c.Answer.Egresses {
		argument(c.Answer.Egresses[i].Egress.String(), &c.Answer.Egresses[i].Argument)
	}
	return some
}
