package recorder

import (
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
)

// AddChange records what an operator is about to do to the states of an address that Wants has selected.
// A change of entries has the form that it has in the answer of a function.
func (r *Recorder) AddChange(t *task.Task, a protocol.Address, note string, changes []protocol.Mutation, now time.Time) {
	c := recording.Call{Head: recording.Head{Outcome: recording.Changed, Time: now, Note: note}, Target: a, Answer: protocol.Answer{Mutations: changes}}
	for _, m := range changes {
		before, exists, err := t.States.Value(a, m.Name)
		if err != nil { // a value that cannot be read may still be replaced
			c.Omitted, exists, before.Type = true, true, recording.HiddenType
		}
		if mapstate.IsType(before.Type) { // A released revert would write a recorded head back, and so revive cleared entries.
			view := entriesBefore(t, a, m, now)
			before.Type, before.Bytes = mapstate.ViewTypeOf(before.Type), view.Append(nil)
		}
		c.States = append(c.States, protocol.StateValue{Name: m.Name, Type: before.Type, Value: before.Bytes, Present: exists})
	}
	r.collect(t, c.Entry())
}

// entriesBefore returns the view of the entries that a mutation changes. It does not tell of an entry that cannot be read.
func entriesBefore(t *task.Task, a protocol.Address, m protocol.Mutation, now time.Time) (v mapstate.View) {
	judgedAt, err := t.Ordering.JudgedAt(a, m.Name, now)
	if err != nil {
		return v
	}
	for key := range recording.MapOf(m.Name, nil, &protocol.Answer{Mutations: []protocol.Mutation{m}}).Changed {
		switch e, exists, err := t.States.Entry(a, m.Name, key); {
		case err != nil:
		case exists && !e.HasExpired(judgedAt):
			v.Entries = append(v.Entries, mapstate.Entry{Key: key, Value: e.Bytes})
		default:
			v.Covered = append(v.Covered, mapstate.Span{Start: key, Stop: mapstate.After(key)})
		}
	}
	return mapstate.Join(v)
}
