// Package statenames finds the states that may have been renamed.
//
// An SDK can tell all names of its function's states whenever it asks for one. Two names are rivals
// if no version of the function has told both. So a version that only adds or only removes states
// makes no rivals, and nor does a rollback of it. For each rival of each state that an address has,
// its requests get a mark. The SDK fails the call if its code has the rival and not the stored state.
// The worker cannot decide that, because two versions may answer at one URL.
package statenames

import (
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// A History has the sorted names of each version of a function, unless another version has them all.
// It is sorted, so that workers which have heard the same versions store the same bytes.
type History [][]string

// With returns the history with a further version, and reports whether that was news. It leaves h as it is.
func (h History) With(names []string) (History, bool) {
	if len(names) == 0 || slices.ContainsFunc(h, func(known []string) bool { return hasAll(known, names) }) {
		return h, false
	}
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	h = append(slices.DeleteFunc(slices.Clone(h), func(known []string) bool { return hasAll(names, known) }), names)
	slices.SortFunc(h, slices.Compare)
	return h, true
}

// WithAnswer is With for an answer that tells names. Registered are the states that the function has
// asked for before. If it has told no names then, as with an older SDK, they count as one version.
func (h History) WithAnswer(a *protocol.Answer, registered []string) (History, bool) {
	var isFirst bool
	if len(h) == 0 {
		h, isFirst = h.With(registered)
	}
	states := slices.Concat(append([][]string{registered}, h...)...)
	for i := range a.Missing {
		states = append(states, a.Missing[i].Name)
	}
	slices.Sort(states)
	// The keys that a program lists as removed are often those of nested classes.
	h, isNew := h.With(slices.DeleteFunc(slices.Clone(a.Names), func(name string) bool { return !has(states, name) }))
	return h, isFirst || isNew
}

// A Rivalry is a state that has rivals.
type Rivalry struct {
	State string
	Marks []string // the names of the states without values that a request gets if State is stored
}

// Rivalries returns nothing for most functions.
func (h History) Rivalries() (all []Rivalry) {
	names := slices.Compact(slices.Sorted(slices.Values(slices.Concat(h...))))
	names = slices.DeleteFunc(names, func(name string) bool {
		return !slices.ContainsFunc(h, func(version []string) bool { return !has(version, name) })
	})
	for _, name := range names {
		one := Rivalry{State: name}
		for _, other := range names {
			if !slices.ContainsFunc(h, func(version []string) bool { return has(version, name) && has(version, other) }) {
				one.Marks = append(one.Marks, markPrefix+name+","+other)
			}
		}
		if one.Marks != nil {
			all = append(all, one)
		}
	}
	return all
}

const markPrefix = "statefun.kafka/rivals:"

// ParseMark reads the name of a state of a request.
func ParseMark(name string) (stored, rival string, isMark bool) {
	name, isMark = strings.CutPrefix(name, markPrefix)
	if !isMark {
		return "", "", false
	}
	return strings.Cut(name, ",")
}

// WithoutMarks removes the marks from the states of a request, in place.
func WithoutMarks(states []protocol.StateValue) []protocol.StateValue {
	return slices.DeleteFunc(states, func(s protocol.StateValue) bool { return strings.HasPrefix(s.Name, markPrefix) })
}

func has(sorted []string, name string) bool {
	_, found := slices.BinarySearch(sorted, name)
	return found
}

func hasAll(sorted, names []string) bool {
	return !slices.ContainsFunc(names, func(name string) bool { return !has(sorted, name) })
}
