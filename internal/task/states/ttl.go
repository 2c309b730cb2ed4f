package states

import (
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
)

// StartedTTLs visits the states and the entries whose TTLs an answer starts, by a write or by the call
// itself. It changes nothing, and takes the arguments of Apply.
func (b *Batch) StartedTTLs(mutations []protocol.Mutation, changes map[int]*mapstate.Changes, visit func(protocol.StateKey, time.Duration)) {
	for i := range b.states {
		k := &b.states[i]
		if k.spec.Mode == protocol.ExpireNone {
			continue
		}
		starts := k.present && k.asMap == nil && k.spec.Mode == protocol.ExpireAfterInvoke
		for j := range mutations {
			switch {
			case mutations[j].Name != k.spec.Name:
			case k.asMap == nil:
				starts = !mutations[j].Delete
			case changes[j] != nil:
				visitWritten(&k.spec, changes[j].Entries, visit)
			}
		}
		if starts {
			visit(protocol.StateKey{Name: k.spec.Name}, k.spec.ExpireAfter)
		}
	}
}

func visitWritten(spec *protocol.StateSpec, entries []mapstate.Entry, visit func(protocol.StateKey, time.Duration)) {
	for _, e := range entries {
		if e.Value != nil {
			visit(protocol.StateKey{Name: spec.Name, Key: e.Key}, spec.ExpireAfter)
		}
	}
}
