package statefun

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// A Function is the code behind a function type.
type Function struct {
	// Type is the name that messages are sent to, or "namespace/*" for all types of a namespace; a function that has
	// a type of its own goes before it. Context.Self tells which of them was called.
	Type TypeName
	// States are sent by the runtime with each call.
	States []State
	// Invoke is called for one message after the other of an instance, and for many instances at once.
	Invoke func(ctx *Context, m Message) error
}

// wildcard ends the type of a function that serves a namespace.
const wildcard = "*"

// check says all that is wrong with a function.
func (f *Function) check() error {
	var faults []error
	if namespace, _, err := f.Type.Split(); err != nil {
		faults = append(faults, err)
	} else if strings.Contains(namespace, wildcard) {
		faults = append(faults, errors.New("only the part after the last slash may be *"))
	}
	if f.Invoke == nil {
		faults = append(faults, errors.New("Invoke is nil"))
	}
	for i, s := range f.States {
		if isNilState(s) {
			faults = append(faults, fmt.Errorf("state %d is nil", i))
			continue
		}
		if wrong, is := s.(refusal); is {
			faults = append(faults, wrong.err)
		}
		spec := s.spec()
		if err := spec.check(); err != nil {
			faults = append(faults, err)
		}
		faults = append(faults, spec.losses())
		if mark, is := s.(windowMark); is {
			faults = append(faults, (&stateSpec{name: spec.name, json: reflect.PointerTo(mark.value)}).losses())
		}
		again := func(other State) bool { return !isNilState(other) && other.spec().name == spec.name }
		if slices.IndexFunc(f.States, again) < i {
			faults = append(faults, fmt.Errorf("state %q is declared twice", spec.name))
		}
	}
	if err := errors.Join(faults...); err != nil {
		return fmt.Errorf("function %q: %w", f.Type, err)
	}
	return nil
}

// isNilState is also true for a variable of the type *ValueSpec or *MapSpec that was never set.
func isNilState(s State) bool {
	v := reflect.ValueOf(s)
	return s == nil || v.Kind() == reflect.Pointer && v.IsNil()
}

// A Case is a branch of [ByType], made by [On] or [Otherwise].
type Case struct {
	typename TypeName // empty for all that no other case takes
	invoke   func(*Context, Message) error
	fault    string // why the case cannot work, as the end of a sentence
}

// On is the case of one type of message.
func On[T any](t Type[T], invoke func(ctx *Context, value T) error) Case {
	var fault string
	switch {
	case t.codec == nil || t.name == "":
		fault = "has a type without a name or a codec: make the type before the case, as with JSON"
	case invoke == nil:
		fault = noFunction
	}
	return Case{typename: t.name, fault: fault, invoke: func(ctx *Context, m Message) error {
		value, err := t.From(m)
		if err != nil {
			return err
		}
		return invoke(ctx, value)
	}}
}

// Otherwise is the case of all types that no other case takes.
func Otherwise(invoke func(ctx *Context, m Message) error) Case { return Case{invoke: invoke} }

// refuseRivals fails the calls for a type name that two cases have. The first would read a refund as a payment.
func refuseRivals(cases []Case) []Case {
	cases = slices.Clone(cases)
	for i, c := range cases {
		if first := slices.IndexFunc(cases, func(other Case) bool { return other.typename == c.typename }); first < i && c.typename != "" {
			cases[first].invoke = func(*Context, Message) error {
				return fmt.Errorf("the cases %d and %d of ByType both take %s: give each type its own name and one case", first+1, i+1, c.typename)
			}
		}
	}
	return cases
}

// ByType makes an Invoke that calls the first case for the type of the message. A message of another type is invalid:
// see [InvalidMessageError].
func ByType(cases ...Case) func(ctx *Context, m Message) error {
	warnOfCases(cases)
	cases = refuseRivals(cases)
	known := make([]string, 0, len(cases))
	for _, c := range cases {
		if c.typename != "" {
			known = append(known, string(c.typename))
		}
	}
	names := strings.Join(known, ", ")
	return func(ctx *Context, m Message) error {
		for i := range cases {
			if string(m.typename) == string(cases[i].typename) && cases[i].typename != "" {
				return cases[i].invoke(ctx, m)
			}
		}
		for i := range cases {
			if cases[i].typename == "" {
				return cases[i].invoke(ctx, m)
			}
		}
		return m.invalid(fmt.Errorf("a message of type %q is none of %s", m.typename, names))
	}
}
