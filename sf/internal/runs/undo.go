package runs

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
)

// undoing is what a run needs to compensate.
type undoing struct {
	undos []undo
	bound int // how many of them know their step

	isFailing bool // The code has returned an error.
	// ignoredCancels had come before the compensations began. The first Cancel of a run never ends one.
	ignoredCancels int
	// keyPrefix begins the places of new steps.
	keyPrefix string
}

type undo struct {
	code  func(*Scope) error
	field Field     // that it was added for
	added []uintptr // the stack of the call of Undo
	of    *entry    // the step that it undoes; nil for a clean-up, and if that step has not begun
}

// A Field is what the code begins a step with. It is zero for timers and signals.
type Field struct {
	Owner *Workflow
	// Name is that of the step, of the message's type or of the topic.
	Name string
}

// Undo adds a compensation for the next step, which must be one of the field. With a nil field, it adds a
// clean-up that belongs to no step.
//
// The keys of a compensation follow the step that it undoes, so that step must be certain. A refund that
// came after its charge would otherwise count as that of the shipping, and be paid again whenever a retry
// repeats the shipping.
func (s *Scope) Undo(field *Field, code func(*Scope) error) {
	r := s.run
	if r.enter() != nil {
		return
	}
	if r.isFailing {
		r.abort(errors.New("a function of Undo cannot add another one: handle the error in that function"))
	}
	u := undo{code: code}
	if field != nil {
		s.enterWith(field.Owner)
		u.field, u.added = *field, *r.lastUse.Load()
	}
	r.undos = append(r.undos, u)
}

// bindUndos gives a new step to the compensations that were added for it. A timeout may stand between them.
func (r *run) bindUndos(o *Op) {
	if r.isFailing || o.err == nil && o.is(kindTimeout) {
		return
	}
	if err := r.misplacedUndo(o.field); err != nil {
		r.abortWith(err)
	}
	for ; r.bound < len(r.undos); r.bound++ {
		if u := &r.undos[r.bound]; u.field.Owner != nil {
			u.of = o.entry
		}
	}
}

// misplacedUndo names a compensation that waits for a step of another field than the next one.
func (r *run) misplacedUndo(next string) error {
	for _, u := range r.undos[r.bound:] {
		if u.field.Owner != nil && u.field.Name != next {
			return r.at(u.added, fmt.Errorf("the Undo for %s is not followed by that step: call Undo right before it, "+
				"because a step that fails may still have done its work", u.field.Name))
		}
	}
	return nil
}

// undoPrefix begins the places of all compensations, as in Python.
const undoPrefix = "except "

// compensate lets the open steps and children end, so that nothing overtakes them, and then calls the
// functions of Undo. It returns the error with which the run ends.
func (r *run) compensate(failure *Error) *Error {
	if n := len(r.ops); failure.cause == nil && n > 0 {
		failure = failure.causedBy(r.j.Steps[n-1])
	}
	r.isFailing, r.hasInterruption, r.ignoredCancels, r.keyPrefix, r.later = true, true, max(r.cancels, 1), undoPrefix, nil
	scope, open := &Scope{run: r, undoes: true}, slices.Clone(r.stillOpen())
	for _, o := range open {
		if o.isChild {
			scope.cancelChild(o.callee)
		}
	}
	mayBeUndone := len(r.undos) > 0 || r.j.Waiting != "" // A parent may undo the steps of its child.
	for _, o := range open {
		if o.isChild || o.step != nil && mayBeUndone {
			r.wait([]*Op{o}, func() bool { return r.hasPassed(o.entry) })
		}
	}
	for _, u := range slices.Backward(r.undos) {
		// The keys of a compensation count within the step that it undoes. So they do not depend on how far
		// the run has come.
		r.keyPrefix = undoPrefix
		if u.of != nil && u.of.hasRequest() {
			r.keyPrefix = r.j.undoPlace(u.of)
		}
		if err := u.code(scope); err != nil { // The run fails, even after a Cancel: an operator has to look at it.
			failure = failure.notUndone(describe(err, r.failures()...))
		}
	}
	if o := r.awaitRest(); o != nil {
		failure = failure.notUndone(o.failure())
	}
	return failure
}

// notUndone returns the error of a run whose compensation has failed too.
func (e *Error) notUndone(why *Error) *Error {
	return &Error{reason: why.reason + "; this was to undo: " + e.reason, cause: cmp.Or(why.cause, e.cause)}
}
