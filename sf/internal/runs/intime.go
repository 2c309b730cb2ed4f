package runs

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
)

// A limit can end while the code waits for something else, such as a step that is retried. A signal that
// was in time then waits in the inbox, and without the delay the code would have got it. So the code still
// gets it, by a further entry. That entry names the limit, so a replay takes no other wait for it.

// takeInTime gives one of the steps the oldest signal that came before its limit, and returns the index of
// that step. It returns -1 unless a limit has ended the wait before any step had its result.
func (s *Scope) takeInTime(ops []*Op) int {
	r := s.run
	if !slices.ContainsFunc(ops, s.isLateReceive) ||
		slices.ContainsFunc(ops, func(o *Op) bool { return o.err == nil && r.hasPassed(o.entry) && !s.wasOverBefore(o) }) {
		return -1
	}
	first := s.firstInTime(ops)
	if first < 0 {
		return -1
	}
	o := ops[first]
	text, in, _ := s.lateEntry(o)
	again := &Op{scope: &Scope{run: r, isShielded: true, undoes: s.undoes, isInTime: true}, result: o.result, isReceive: true, isAwaited: true}
	if r.begin(again, text, in).err != nil {
		return -1
	}
	r.wait([]*Op{again}, func() bool { return r.hasPassed(again.entry) })
	*o = *again
	return first
}

// isLateReceive reports whether a step waits for a signal, and only a limit keeps it from taking one.
func (s *Scope) isLateReceive(o *Op) bool {
	switch {
	case !o.isReceive:
		return false
	case o.err != nil:
		return errors.Is(o.err, ErrTimeout) && (!s.isOver() || errors.Is(s.over(), ErrTimeout))
	}
	return !s.run.hasPassed(o.entry) && errors.Is(s.over(), ErrTimeout)
}

// firstInTime asks the journal in a replay, and else the inbox.
func (s *Scope) firstInTime(ops []*Op) int {
	r := s.run
	if r.expected() != nil || r.inbox == nil {
		return slices.IndexFunc(ops, func(o *Op) bool {
			if !s.isLateReceive(o) {
				return false
			}
			text, in, _ := s.lateEntry(o)
			return r.beginsNext(text, in)
		})
	}
	isBehind := map[string]bool{} // The signals of one type keep their order.
	for _, signal := range r.inbox.Signals {
		i := slices.IndexFunc(ops, func(o *Op) bool { return s.isLateReceive(o) && string(o.result.Name) == signal.Type })
		if i >= 0 && !isBehind[signal.Type] {
			if _, _, due := s.lateEntry(ops[i]); signal.At != 0 && signal.At <= due {
				return i
			}
		}
		isBehind[signal.Type] = true
	}
	return -1
}

// lateEntry returns the name and the input of the further entry for a step, and when its first limit ended.
func (s *Scope) lateEntry(o *Op) (text string, in input, due int64) {
	limits, name := s.timeouts, o.result.shortName()
	if o.err != nil {
		limits = slices.Concat(limits, o.scope.timeouts)
	}
	given := name + " before"
	for _, t := range limits {
		if t.err == nil && (t.isPast || s.run.hasPassed(t.entry)) {
			given = fmt.Sprint(given, " ", t.Index)
			if due == 0 || t.Due < due {
				due = t.Due
			}
		}
	}
	return kindReceive + " " + name, inputOf([]byte(given), reflect.ValueOf(given)), due
}
