// Package states keeps the values and the maps of a partition, and lets them expire.
//
// A call sees its states through a Batch. Attach gives the batch what is not committed, Complete
// reads the rest beside the loop, and Check and Apply take the answer. Two sweeps delete what has
// expired, one for values and one for maps. The package knows neither queues nor timers: all that
// it learns of them is a Need.
package states

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow/notice"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task/rows"
)

// Limits bound the work of the sweeps.
type Limits struct {
	Swept        int // expiry rows at which one Sweep looks
	SweptEntries int // rows of maps that the sweep deletes in a transaction that puts none
}

// Config is what a Backend needs of the rest of its task.
type Config struct {
	Registry *Registry
	// Need says what an address may still need. Unless exact is set, it spares itself a look at each
	// message and timer: Queued may be 0, and so may Parked while messages wait.
	Need func(a protocol.Address, exact bool) Need
	// SweepWeb deletes a web request whose expiry row is due.
	SweepWeb func(request protocol.Address, expiryKey []byte)
	// Notify delivers a message of an address to itself from a time on, and stores it until then.
	Notify func(e protocol.Envelope, at time.Time)
	// Undeclared is told once of an expired state that its function does not declare. It may be nil.
	Undeclared func(fn protocol.TypeName, state string)
}

// Backend has the states of one partition.
type Backend struct {
	Config
	rows   *rows.Overlay
	limits *Limits

	expiry sweeper // knows of each expiry row of a state, see PutExpiry
	// These sort the uncommitted entries of maps. They must be cut and committed with the rows.
	collecting, committing mapChanges
	gaps                   map[mapName]gaps // No gap has a live entry. Any of them may be dropped.
	mapSweep               mapSweep
	names                  storedNames
}

// New returns the states among the rows of a partition.
func New(overlay *rows.Overlay, limits *Limits, c Config) *Backend {
	return &Backend{Config: c, rows: overlay, limits: limits, gaps: map[mapName]gaps{}}
}

// Restore reads the names of states, and finds out whether the store has work for the sweeps.
func (st *Backend) Restore() error {
	if err := st.restoreNames(); err != nil {
		return err
	}
	from, to := state.KindRange(state.KindExpiry)
	if err := st.rows.Store.Scan(from, to, 1, func([]byte, []byte) error { st.expiry.seen = true; return nil }); err != nil {
		return fmt.Errorf("partition %d: look for state that expires: %w", st.rows.Partition, err)
	}
	return st.restoreMaps()
}

// Cut must accompany each cut of the rows.
func (st *Backend) Cut() { st.collecting, st.committing = st.committing, st.collecting }

// Committed says that the store has the rows of the last cut.
func (st *Backend) Committed() {
	st.mapSweep.committed(&st.committing)
	st.committing = mapChanges{}
}

// Value returns a state of an address as the next call will have it, with what is not committed yet.
func (st *Backend) Value(a protocol.Address, name string) (v state.Value, exists bool, err error) {
	row, err := st.rows.Get(rows.ValueKey(a, name))
	if err != nil || row == nil {
		return v, false, err
	}
	v, err = state.ParseValue(row)
	return v, err == nil, err
}

// CheckValue says why a state cannot be written with a type, nil when it can: the next call would fail over it.
func (st *Backend) CheckValue(a protocol.Address, name, typename string) error {
	if spec := st.Registry.Find(a.Type, name); spec != nil && spec.Refuses(typename) != nil {
		return fmt.Errorf("state %q of %s is declared with type %s, the value has type %s", name, a.Type, spec.Type, typename)
	}
	return nil
}

// SetValue writes a state of an address. The address must not be busy. Where the function has not been called since the worker's
// start, its expiration is not known: the value then stays until a call or a write gives it one.
func (st *Backend) SetValue(a protocol.Address, name string, v state.Value, now time.Time) {
	st.ImportValue(a, name, v, expiresAt(st.Registry.Find(a.Type, name), now))
}

// ImportValue writes a state of an address with the expiry time that it had elsewhere; zero: it never expires. The address must not be
// busy.
func (st *Backend) ImportValue(a protocol.Address, name string, v state.Value, expires time.Time) {
	st.releaseEntries(a, name)
	st.rows.Put(rows.ValueKey(a, name), state.AppendValue(nil, v))
	st.stamp(a, name, expires, true)
}

// DeleteValue deletes a state of an address. The address must not be busy.
func (st *Backend) DeleteValue(a protocol.Address, name string) {
	st.releaseEntries(a, name)
	st.rows.Put(rows.ValueKey(a, name), nil)
	st.stamp(a, name, time.Time{}, true)
}

// HasRun reports whether an address has a run under way, or starts that wait for their turn. An address whose rows cannot be read may have one.
func (st *Backend) HasRun(a protocol.Address) bool {
	has := func(name, typename string) bool {
		v, _, err := st.Value(a, name)
		return err != nil || v.Type == typename
	}
	return has(notice.JournalState, workflow.JournalType) || has(notice.InboxState, workflow.InboxType)
}

// Journal reads the journal of an address with its pages, as the next call will have it.
func (st *Backend) Journal(a protocol.Address) (*notice.Stored, error) {
	return notice.Read(func(name string) ([]byte, error) {
		v, _, err := st.Value(a, name)
		if !notice.InJournal(name, v.Type) {
			return nil, err
		}
		return v.Bytes, err
	})
}

// RowsOf returns the names of all states of an address, declared or not, and the keys of their values
// and expiry rows. Both are sorted.
func (st *Backend) RowsOf(a protocol.Address) (names []string, keys [][]byte, err error) {
	uncommitted := st.rows.UncommittedKeys(a.ID)
	for _, kind := range []byte{state.KindValue, state.KindExpiry} {
		prefix := state.ValuePrefix(a)
		prefix[0] = kind
		for _, key := range uncommitted {
			if bytes.HasPrefix(key, prefix) {
				keys = append(keys, key)
			}
		}
		if err == nil && (kind == state.KindValue || st.HasExpiryRows(a.Type)) {
			from, to := state.PrefixRange(prefix)
			err = st.rows.Store.Scan(from, to, 0, func(key, _ []byte) error { keys = append(keys, bytes.Clone(key)); return nil })
		}
	}
	slices.SortFunc(keys, bytes.Compare)
	keys = slices.DeleteFunc(slices.CompactFunc(keys, bytes.Equal), st.rows.IsDeleted)
	for _, key := range keys {
		if key[0] == state.KindValue {
			_, name, damage := state.ParseValueKey(key)
			names, err = append(names, name), cmp.Or(err, damage)
		}
	}
	slices.Sort(names)
	return names, keys, err
}

// DeleteRows deletes what RowsOf has found. It leaves the entries of maps to the sweep.
func (st *Backend) DeleteRows(a protocol.Address, names []string, keys [][]byte) {
	for _, name := range names {
		st.releaseEntries(a, name)
	}
	for _, key := range keys {
		st.rows.Put(key, nil)
	}
}
