package states

import (
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task/rows"
)

// This file finds the expiries that are barriers for later messages (task/barrier.go).

// searchedEntries bounds the entries that one message makes the loop read.
const searchedEntries = 256

// ExpiresBetween reports whether a value or an entry of an address expires after one time and before
// another. Where that is not known, it reports true, because waiting is safe: for a map with many
// entries, and if the store fails, which the next call of the address then reports.
func (st *Backend) ExpiresBetween(a protocol.Address, after, before int64) bool {
	if after >= before {
		return false
	}
	names, _, err := st.RowsOf(a) // After a takeover, the function may not have declared its states yet.
	return err != nil || slices.ContainsFunc(names, func(name string) bool {
		spec := st.Registry.Find(a.Type, name)
		if spec != nil && spec.Mode == protocol.ExpireNone {
			return false
		}
		return st.valueExpiresBetween(a, name, after, before) ||
			(spec == nil || mapstate.IsType(spec.Type)) && st.entryExpiresBetween(mapName{a, name}, after, before)
	})
}

// MayExpireBefore spares the search of ExpiresBetween. A pass that is under way does not know its earliest row yet.
func (st *Backend) MayExpireBefore(millis int64) bool {
	return st.expiry.seen && (st.expiry.earliest < millis || st.expiry.from != nil) ||
		slices.ContainsFunc(st.mapSweep.passes, func(p *mapPass) bool { return p.kind != passOverMarks && (p.earliest < millis || p.from != nil) })
}

func (st *Backend) valueExpiresBetween(a protocol.Address, name string, after, before int64) bool {
	row, err := st.rows.Get(rows.ExpiryKey(a, name))
	if row == nil {
		return err != nil
	}
	e, err := state.ParseExpiry(row)
	return err != nil || after < e.At.UnixMilli() && e.At.UnixMilli() < before
}

// entryExpiresBetween reads only the store, because an entry that has just been written is not expired.
func (st *Backend) entryExpiresBetween(n mapName, after, before int64) bool {
	m, exists, err := st.currentMap(n)
	if !exists {
		return err != nil
	}
	from, to := state.PrefixRange([]byte(m.Keys()))
	read, expires := 0, false
	err = st.rows.Store.Scan(from, to, searchedEntries, func(_, row []byte) error {
		e, err := state.ParseEntry(row)
		at := e.Expires.UnixMilli()
		read, expires = read+1, expires || after < at && at < before
		return err
	})
	return err != nil || expires || read == searchedEntries
}
