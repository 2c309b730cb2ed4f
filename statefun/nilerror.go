package statefun

import (
	"errors"
	"fmt"
	"reflect"
)

// findError returns the first error in the tree of err that matches, or nil. Unlike package errors,
// it calls no method of a nil pointer.
func findError(err error, matches func(error) bool) error {
	if err == nil || matches(err) {
		return err
	}
	if isNilPointer(err) {
		return nil
	}
	switch wrapper := err.(type) { //nolint:errorlint // This is the walk over the tree.
	case interface{ Unwrap() error }:
		return findError(wrapper.Unwrap(), matches)
	case interface{ Unwrap() []error }:
		for _, inner := range wrapper.Unwrap() {
			if found := findError(inner, matches); found != nil {
				return found
			}
		}
	}
	return nil
}

func isNilPointer(err error) bool {
	v := reflect.ValueOf(err)
	return v.Kind() == reflect.Pointer && v.IsNil()
}

// nilPointerIn returns an error that names a nil pointer in the tree of err, or nil if there is none.
// Such a pointer is no success: the program has taken it for an error, and may have returned early.
func nilPointerIn(err error) error {
	pointer := findError(err, isNilPointer)
	if pointer == nil {
		return nil
	}
	named := fmt.Errorf("a nil %T was returned as an error, and is not nil there: let its function return the type error", pointer)
	if other := findError(err, func(e error) bool { return findError(e, isNilPointer) == nil }); other != nil {
		return fmt.Errorf("%w; %w", other, named) // The pointer was joined to a real error.
	}
	return named
}

// withoutNilPointers returns an error of the program as one whose methods cannot panic for a nil
// pointer. It still says that the function is busy, or the message invalid, if err does.
func withoutNilPointers(err error) error {
	named := nilPointerIn(err)
	if named == nil {
		return err
	}
	if busy := findPointer[*BusyError](err); busy != nil {
		return &BusyError{After: busy.After, Err: withoutNilPointers(busy.Err)}
	}
	if invalid := findPointer[*InvalidMessageError](err); invalid != nil {
		return &InvalidMessageError{Field: invalid.Field, Err: withoutNilPointers(invalid.Err)}
	}
	return named
}

func findPointer[P error](err error) P {
	found := findError(err, func(e error) bool { return reflect.TypeOf(e) == reflect.TypeFor[P]() && !isNilPointer(e) })
	pointer, _ := errors.AsType[P](found)
	return pointer
}
