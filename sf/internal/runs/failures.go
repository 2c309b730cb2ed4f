package runs

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"

	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

// An Error is a failure that can be stored. Of any other error, only the text is left.
type Error struct {
	codes  []string // what errors.Is compares. A class of Python also has those of its bases.
	reason string
	cause  *entry // the step that has given the error to this run
}

// longestCode bounds a code that is made of a reason, in bytes.
const longestCode = 200

// NewError returns an error that keeps its identity in a journal. Without a code, that is its reason.
func NewError(code, reason string) *Error {
	return &Error{codes: []string{cmp.Or(code, cutText(reason, longestCode))}, reason: reason}
}

// The errors of a Scope that is over. The code of ErrTimeout is the name of Python's class.
var (
	ErrCancelled = NewError("Cancelled", "it was cancelled")
	ErrTimeout   = NewError("Timeout", wire.ReasonTimeout)

	// errUnstored is that of a step which has done its work, and whose result cannot be stored.
	errUnstored = NewError("UnstoredResult", "")
)

// Unstored returns the error for a step that has done its work, but has lost a result. It ends the run.
func Unstored(reason string) error { return &Error{codes: errUnstored.codes, reason: reason} }

// Error is the reason.
func (e *Error) Error() string { return e.reason }

// Is compares codes. The errors of a Scope are also those of package context, for which Go code asks by habit.
func (e *Error) Is(target error) bool {
	switch target {
	case context.Canceled:
		target = ErrCancelled
	case context.DeadlineExceeded:
		target = ErrTimeout
	}
	other, is := target.(*Error)
	return is && len(other.codes) > 0 && other.codes[0] != "" && slices.Contains(e.codes, other.codes[0])
}

func (e *Error) causedBy(step *entry) *Error { return &Error{e.codes, e.reason, step} }

// failure is the value of a wire.FailureType.
type failure struct {
	Reason string `json:"reason"`
	Raised raised `json:"raised,omitzero"`
}

type raised struct {
	Classes []string `json:"classes"` // MODULE:NAME
	Place   string   `json:"place,omitempty"`
}

// ownModule stands in a class for the module. Python finds its class by the name alone.
const ownModule = "go:"

// pack returns the error as a result. Place is that of a panic, or empty.
func (e *Error) pack(place string) *packed {
	f := failure{Reason: cutText(e.reason, wire.LongestReason)}
	if len(e.codes) > 0 || place != "" {
		f.Raised = raised{Classes: []string{}, Place: place}
	}
	for _, code := range e.codes {
		f.Raised.Classes = append(f.Raised.Classes, ownModule+code)
	}
	return &packed{Type: wire.FailureType, Value: encode(f)}
}

func packFailure(reason string) *packed { return (&Error{reason: reason}).pack("") }

// ReadFailure returns the error in the value of a wire.FailureType.
func ReadFailure(value []byte) *Error {
	var f failure
	_ = json.Unmarshal(value, &f) // Another program may mean something else by raised, and its reason still counts.
	e := &Error{reason: f.Reason}
	for _, class := range f.Raised.Classes {
		code, isOwn := strings.CutPrefix(class, ownModule)
		if !isOwn {
			code = class[strings.LastIndexAny(class, ":.")+1:]
		}
		e.codes = append(e.codes, code)
	}
	return e
}

// WriteFailure is the reverse of ReadFailure, for any error.
func WriteFailure(err error) []byte { return describe(err).pack("").Value }

// errorsIn returns each Error that err is or wraps, in the order in which errors.As looks.
func errorsIn(err error) (found []*Error) {
	switch e := err.(type) { //nolint:errorlint // This is the walk that errors.As ends at the first match.
	case *Error:
		return []*Error{e}
	case interface{ Unwrap() error }:
		return errorsIn(e.Unwrap())
	case interface{ Unwrap() []error }:
		for _, inner := range e.Unwrap() {
			found = append(found, errorsIn(inner)...)
		}
	}
	return found
}

// flatten returns an Error with the text of err, and with all codes by which errors.Is knows err.
func flatten(err error) *Error {
	flat := &Error{reason: err.Error()}
	for _, e := range errorsIn(err) {
		flat.cause = cmp.Or(flat.cause, e.cause)
		for _, code := range e.codes {
			if !slices.Contains(flat.codes, code) {
				flat.codes = append(flat.codes, code)
			}
		}
	}
	return flat
}

// describe returns what is stored of an error. The reason of a step goes before the text that the code
// has put around it, because the worker tells an outage from a declined card by the first words. Known
// are errors of which the code may have kept only the text, as with the verb %v.
func describe(err error, known ...*Error) *Error {
	flat := flatten(err)
	quoted := slices.DeleteFunc(known, func(e *Error) bool { return !strings.Contains(flat.reason, e.reason) })
	for _, e := range append(errorsIn(err), quoted...) {
		if !(&wire.Row{State: wire.Failed, Version: "1", Reason: e.reason}).FailedUnexpectedly() {
			continue
		}
		if !strings.HasPrefix(flat.reason, e.reason) {
			flat.reason = e.reason + " (" + strings.Replace(flat.reason, e.reason, "…", 1) + ")"
		}
		flat.cause = cmp.Or(flat.cause, e.cause)
		break
	}
	return flat
}

// failures returns the errors that the steps of a run have given to its code, the latest step first.
func (r *run) failures() (given []*Error) {
	for _, o := range slices.Backward(r.ops) {
		switch {
		case o == nil || !r.hasPassed(o.entry):
		case o.is(kindTimeout):
			given = append(given, ErrTimeout.causedBy(o.entry))
		case o.hasFailed():
			given = append(given, o.failure())
		}
	}
	return given
}
