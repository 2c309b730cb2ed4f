package states

import (
	"fmt"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// Check refuses a mutation of a state that is not registered, or is of another type.
func (st *Backend) Check(b *Batch, mutations []protocol.Mutation) error {
	for i := range mutations {
		m := &mutations[i]
		spec := st.registryOf(b).Find(b.Target.Type, m.Name)
		switch {
		case spec == nil:
			return &Retyped{m.Name, fmt.Errorf("state %q of %s is not registered: the function must declare it", m.Name, b.Target.Type)}
		case mapstate.IsType(spec.Type):
			if err := b.checkMapMutation(spec, m); err != nil {
				return err
			}
		case !m.Delete && spec.Type != "" && m.Type != spec.Type: // without a type it is a 2.x function's
			return &Retyped{m.Name, fmt.Errorf("state %q of %s is of type %s, the answer writes %s", m.Name, b.Target.Type, spec.Type, m.Type)}
		}
	}
	return nil
}

// Apply writes checked mutations. Changes has the parsed values of those that change maps, by their indexes.
func (st *Backend) Apply(b *Batch, mutations []protocol.Mutation, changes map[int]*mapstate.Changes, now time.Time) error {
	st.registryOf(b).noteAnswer(b.Target.Type)
	if err := st.returnExpiredSignals(b, now); err != nil {
		return err
	}
	if b.Reads != nil {
		for _, m := range b.Reads.maps {
			st.keepGaps(mapName{b.Target, m.name}, m.source.found)
		}
	}
	for i := range mutations {
		m := &mutations[i]
		number, spec := st.registryOf(b).numbered(b.Target.Type, m.Name)
		if mapstate.IsType(spec.Type) {
			if err := st.mutateMap(b, spec, changes[i], now); err != nil {
				return err
			}
			continue
		}
		key, stamped := b.rowsOf(number, m.Name)
		if m.Delete {
			st.rows.Put(key, nil)
			st.stamp(b.Target, m.Name, time.Time{}, stamped || spec.Mode != protocol.ExpireNone) // the same answer may have written it before
			continue
		}
		st.rows.Put(key, state.AppendValue(st.rows.Room(len(m.Type)+len(m.Value)+3), state.Value{Type: m.Type, Bytes: m.Value}))
		st.stamp(b.Target, m.Name, b.expiryOf(spec, "", now), stamped)
	}
	st.restamp(b, mutations, now)
	return nil
}

// restamp settles the states that were not written: the clock starts anew of each that lives on by being invoked, and one that had
// expired is gone for good. The function was told so, and another version of it may declare no expiration.
func (st *Backend) restamp(b *Batch, mutations []protocol.Mutation, now time.Time) {
	var written map[string]bool // made for the first state that needs it: most functions have none
	for i := range b.states {
		k := &b.states[i]
		if !k.expired && !(k.present && k.spec.Mode == protocol.ExpireAfterInvoke) {
			continue
		}
		if written == nil {
			written = make(map[string]bool, len(mutations))
			for j := range mutations {
				written[mutations[j].Name] = true
			}
		}
		switch {
		case written[k.spec.Name], k.expired && len(mutations) == 0 && st.hasOvertaken(b, k): // new states must not mix with expired ones
		case k.expired:
			st.rows.Put(b.keyOf(k), nil)
			st.stamp(b.Target, k.spec.Name, time.Time{}, true)
		default:
			st.stamp(b.Target, k.spec.Name, expiresAt(&k.spec, now), true)
		}
	}
}

// hasOvertaken reports whether a message from before the expiry of a state may still come. It is false
// for a workflow, whose states belong together and end together.
func (st *Backend) hasOvertaken(b *Batch, k *known) bool {
	e, err := state.ParseExpiry(k.expiryRow)
	return err == nil && !b.HasStateOf(workflow.JournalType) && st.Need(b.Target, false).keepsOvertaken(e.At.UnixMilli())
}

// NoteForgotten says that the states of the batch are deleted, so Apply gives them no expiry rows again.
func (b *Batch) NoteForgotten() {
	for i := range b.states {
		b.states[i].present, b.states[i].expired = false, false
	}
}

// Retyped is why a call is not made, or its answer refused: the function, the registry and what is stored do not agree on the type of a
// state, or on whether the function has it. The function may have been deployed anew since it declared its states.
type Retyped struct {
	State string
	Err   error
}

// Error is the error's text.
func (r *Retyped) Error() string { return r.Err.Error() }

// Unwrap returns the error.
func (r *Retyped) Unwrap() error { return r.Err }

// HoldsMap reports whether Complete has found a map under the name of a state.
func (b *Batch) HoldsMap(name string) bool {
	return slices.ContainsFunc(b.states, func(k known) bool { return k.spec.Name == name && mapstate.IsType(k.value.Type) })
}

// Doubt keeps why the answer to a call was refused. The call can then be sent once more to find out what the function declares now:
// Complete returns the error. It reports false when that was done already.
func (b *Batch) Doubt(err error) bool {
	if b.doubt != nil {
		return false
	}
	b.doubt = err
	return true
}

// EndDoubt ends Doubt, because the function has declared its states.
func (b *Batch) EndDoubt() { b.doubt = nil }

// mostRenewed bounds how often one call may find that its function declares other states. While versions with different types serve it
// side by side, each request may find that.
const mostRenewed = 3

// MayRenew reports whether the function may be asked what it declares now: the call has states that it has declared before.
func (b *Batch) MayRenew() bool { return len(b.states) > 0 && b.renewed < mostRenewed }

// Renews reports whether what a function declares now is other than what the call has: another type of a state, or no longer the
// state that is at fault, if that is known.
func (b *Batch) Renews(declared []protocol.StateSpec, atFault string) bool {
	types := make(map[string]string, len(declared))
	for i := range declared {
		types[declared[i].Name] = declared[i].Type
	}
	for i := range b.states {
		spec := &b.states[i].spec
		if now, is := types[spec.Name]; is && now != spec.Type || !is && spec.Name == atFault {
			b.renewed++
			return true
		}
	}
	return false
}
