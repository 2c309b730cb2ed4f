package states

import (
	"bytes"
	"encoding/json"
	"fmt"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/statenames"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task/rows"
)

// This file lets a call know of stored states that may have been renamed (package statenames). The
// registry collects the names that functions tell. Each partition stores them with its next answer,
// and gives them to the registry of its next owner.

// toldNames is what a registry knows of the versions of functions.
type toldNames struct {
	histories map[string]statenames.History // by the name of the function
	rivalries map[string][]statenames.Rivalry
	revision  int // rises with each change
}

// storedNames is the copy that a partition has.
type storedNames struct {
	row      []byte
	unshared map[string]statenames.History // restored, and not in the registry yet
	revision int                           // of the registry, when the row was last compared with it
}

func (n *toldNames) set(function string, h statenames.History) {
	if n.histories == nil {
		n.histories, n.rivalries = map[string]statenames.History{}, map[string][]statenames.Rivalry{}
	}
	n.histories[function] = h
	n.revision++
	n.rivalries[function] = h.Rivalries()
	if n.rivalries[function] == nil {
		delete(n.rivalries, function)
	}
}

// NoteNames takes an answer that asks for states, BEFORE these are registered.
func (r *Registry) NoteNames(fn protocol.TypeName, a *protocol.Answer) {
	if len(a.Names) == 0 {
		return
	}
	var registered []string
	for _, spec := range r.States(fn) {
		registered = append(registered, spec.Name)
	}
	if h, isNew := r.names.histories[fn.String()].WithAnswer(a, registered); isNew {
		r.names.set(fn.String(), h)
	}
}

func (st *Backend) restoreNames() (err error) {
	st.names.row, err = st.rows.Get(state.NamesKey())
	if st.names.row == nil {
		return err
	}
	v, err := state.ParseValue(st.names.row)
	if err == nil {
		err = json.Unmarshal(v.Bytes, &st.names.unshared)
	}
	if err != nil {
		return fmt.Errorf("partition %d: read the names of states: %w", st.rows.Partition, err)
	}
	return nil
}

// shareNames is no part of Restore, because only the loop may touch the registry.
func (st *Backend) shareNames() {
	told := &st.Registry.names
	for function, stored := range st.names.unshared {
		for _, version := range stored {
			if h, isNew := told.histories[function].With(version); isNew {
				told.set(function, h)
			}
		}
	}
	st.names.unshared = nil
}

// StoreNames must accompany each Apply, so that no state is committed before its name.
func (st *Backend) StoreNames() {
	if st.names.revision != st.Registry.names.revision {
		st.putNames()
	}
}

func (st *Backend) putNames() {
	text, _ := json.Marshal(st.Registry.names.histories) // It has only strings.
	if row := state.AppendValue(nil, state.Value{Bytes: text}); !bytes.Equal(row, st.names.row) {
		st.rows.Put(state.NamesKey(), row)
		st.names.row = row
	}
	st.names.revision = st.Registry.names.revision
}

// Rivals are the states of a call's address that have rivals. Like a Batch, they may be used beside the loop.
type Rivals []rival

type rival struct {
	statenames.Rivalry
	declared      *protocol.StateSpec // nil: no version has asked this worker for it
	value, expiry lateRow
	isStored      bool
}

// A lateRow is read from the store, unless it was uncommitted when the call was made.
type lateRow struct {
	key, row []byte
	isKnown  bool
}

func (st *Backend) lateRow(key []byte) lateRow {
	row, isKnown := st.rows.Uncommitted(key)
	return lateRow{key, row, isKnown}
}

func (l *lateRow) read(get func(key []byte) ([]byte, error)) ([]byte, error) {
	if l.isKnown {
		return l.row, nil
	}
	return get(l.key)
}

// RivalsOf must accompany each Attach.
func (st *Backend) RivalsOf(a *protocol.Address) (all Rivals) {
	if st.names.unshared != nil {
		st.shareNames()
	}
	if len(st.Registry.names.rivalries) == 0 {
		return nil
	}
	for _, one := range st.Registry.names.rivalries[a.Type.String()] {
		all = append(all, rival{
			Rivalry: one, declared: st.Registry.Find(a.Type, one.State),
			value: st.lateRow(rows.ValueKey(*a, one.State)), expiry: st.lateRow(rows.ExpiryKey(*a, one.State)),
		})
	}
	return all
}

// Complete finds out which of the states the address has.
func (all Rivals) Complete(get func(key []byte) ([]byte, error), at ExpiryTime, now time.Time) error {
	for i := range all {
		r := &all[i]
		if err := r.complete(get, at.Of(r.declared, now)); err != nil {
			return fmt.Errorf("state %q: %w", r.State, err)
		}
	}
	return nil
}

func (r *rival) complete(get func(key []byte) ([]byte, error), at time.Time) error {
	row, err := r.value.read(get)
	r.isStored = row != nil
	if !r.isStored {
		return err
	}
	row, err = r.expiry.read(get)
	if row == nil {
		return err
	}
	e, err := state.ParseExpiry(row)
	r.isStored = at.Before(e.At)
	return err
}

// AppendMarks appends the marks of the states that Complete has found.
func (all Rivals) AppendMarks(states []protocol.StateValue) []protocol.StateValue {
	for i := range all {
		if !all[i].isStored {
			continue
		}
		for _, mark := range all[i].Marks {
			states = append(states, protocol.StateValue{Name: mark})
		}
	}
	return states
}
