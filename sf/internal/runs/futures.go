package runs

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"

	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

// Get waits for the result of a step, and sets into to it.
func (s *Scope) Get(o *Op, into reflect.Value) error {
	if _, err := s.await(o); err != nil {
		return err
	}
	o.isRead = true
	switch {
	case o.err != nil:
		return o.err
	case o.hasFailed():
		failure := o.failure()
		o.raisedAt = cmp.Or(o.raisedAt, len(s.run.ops))
		if over, is := errors.AsType[*Error](o.scope.over()); is && failure.Is(over) && over.cause != nil {
			failure.cause = over.cause // So a retry sets the timer anew.
		}
		return failure
	case o.result != nil:
		into.Set(s.run.stored(o.result, o.entry))
	}
	return nil
}

func (o *Op) failure() *Error {
	if o.isTakenBack() {
		return &Error{reason: takenBack, cause: o.entry}
	}
	if o.Full {
		return &Error{reason: fmt.Sprintf("%sthe result of %q", wire.ReasonNoRoom, o.Name), cause: o.entry}
	}
	return ReadFailure(o.Result.payload()).causedBy(o.entry)
}

// Select returns the index of the step that had its result first. Code may act on that index alone, so
// no step wins that has not begun, or whose result has come after the Scope was over.
func (s *Scope) Select(ops ...*Op) (first int, err error) {
	switch first, err = s.await(ops...); {
	case err != nil:
		return -1, err
	case ops[first].err != nil:
		return -1, ops[first].err
	case s.wasOverBefore(ops[first]):
		return -1, cmp.Or(s.over(), s.past())
	}
	s.run.selected = nil
	if ops[first].isReceive {
		s.run.selected = ops[first]
	}
	return first, nil
}

// CheckReceive is called before the code waits for one signal alone. The code of a test fails if it may
// mean the signal that a Future has taken already.
func (s *Scope) CheckReceive(signal *Signal) {
	if r := s.run; r.enter() == nil && r.InTest && r.selected != nil && !r.selected.isRead && r.selected.result == signal.Type {
		r.abort(errors.New("the signal that has won Select is unread, and Receive would wait for a further one: call Get of its Future"))
	}
}

// await waits until one of the steps has its result or is refused, and returns the index of the first.
func (s *Scope) await(ops ...*Op) (first int, err error) {
	r := s.run
	if err := r.enter(); err != nil {
		return -1, err
	}
	if len(ops) == 0 {
		r.abort(errors.New("workflow.Select gets no Future, and would wait for ever"))
	}
	if slices.ContainsFunc(ops, func(o *Op) bool { return o == nil || o.scope.run != r }) {
		r.abort(errors.New("the Future is nil, or belongs to another run or replay: keep it in a local variable"))
	}
	for _, o := range ops {
		o.isAwaited = true
	}
	first = s.takeInTime(ops)
	if first >= 0 {
		return first, nil
	}
	if refused := slices.IndexFunc(ops, func(o *Op) bool { return o.err != nil }); refused >= 0 {
		return refused, nil
	}
	r.wait(slices.Concat(s.timeouts, ops), func() bool {
		for i, o := range ops {
			if r.hasPassed(o.entry) && (first < 0 || o.Done < ops[first].Done) {
				first = i
			}
		}
		if first < 0 {
			err = s.interruption(ops)
		}
		return first >= 0 || err != nil
	})
	return first, err
}

// interruption returns the error that ends a wait.
func (s *Scope) interruption(ops []*Op) error {
	mayBeLong := func(o *Op) bool { return o.is(kindSleep, kindReceive) }
	switch {
	case s.undoes && !s.isShielded && s.run.cancels > s.run.ignoredCancels && slices.ContainsFunc(ops, mayBeLong):
		return ErrCancelled
	case len(ops) == 1 && ops[0].step != nil && ops[0].scope.isOver():
		return nil // The attempt under way is the last one, and nothing may overtake it.
	}
	return s.over()
}

// All is Get for each step, even after a failure. It returns the first error in their order.
func (s *Scope) All(ops []*Op, into func(i int) reflect.Value) (first error) {
	r := s.run
	if err := r.enter(); err != nil {
		return err
	}
	r.takeBack(ops)
	for i, o := range ops {
		r.later = ops[i+1:]
		if first != nil && o.hadNoRoom() {
			continue
		}
		if err := s.Get(o, into(i)); first == nil {
			first = err
		}
	}
	return first
}
