package statefun

import (
	"fmt"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/statenames"
	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/unread"
)

// A namesMark stands in for the first state of a function that refuses renamed states.
type namesMark struct {
	State
	removed []string
}

// RefuseRenamedStates makes a function fail at a stored state that it may have renamed, unless that
// is among the removed ones. The function must declare all its states, and have one.
//
// It is for package sf; may change.
func RefuseRenamedStates(f *Function, removed []string) {
	f.States[0] = namesMark{f.States[0], removed}
}

// names returns all states that the function takes or lets go. It is nil unless the function refuses renamed ones.
func (b *binding) names() []string {
	if len(b.States) == 0 {
		return nil
	}
	mark, is := b.States[0].(namesMark)
	if !is {
		return nil
	}
	names := slices.Concat(mark.removed, unread.RemovedByOperator())
	for _, s := range b.specs {
		names = append(names, s.name)
	}
	return names
}

// refuseRenamed looks for the worker's marks among the states that the function has not asked for.
func (w *work) refuseRenamed() error {
	var lost []string
	var newName string
	for i := range w.cells {
		stored, rival, isMark := statenames.ParseMark(w.cells[i].name)
		if !isMark || !w.function.declares(rival) || w.function.declares(stored) {
			continue
		}
		if names := w.function.names(); names != nil && !slices.Contains(names, stored) && !slices.Contains(lost, stored) {
			lost, newName = append(lost, stored), rival
		}
	}
	if lost == nil {
		return nil
	}
	return fmt.Errorf("no field takes the stored state %q, and %q would begin with its default: give a renamed field its stored name in the tag. "+
		"List what was removed in a method RemovedKeys() []string of the function's struct, or set %s=%[1]s", strings.Join(lost, ","), newName, unread.Variable)
}

func (b *binding) declares(name string) bool {
	return slices.ContainsFunc(b.specs, func(s *stateSpec) bool { return s.name == name })
}
