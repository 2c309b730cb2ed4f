package statefile

import (
	"bytes"
	"context"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
)

// Selection says which values are exported.
type Selection struct {
	Functions []protocol.TypeName // none: of all functions
	Prefix    string              // of ids
}

// spans are the ranges of keys that have the states of the selected functions.
func (s *Selection) spans() (all [][2][]byte) {
	for _, fn := range s.Functions {
		from, to := state.PrefixRange(state.FunctionPrefix(state.KindValue, fn))
		all = append(all, [2][]byte{from, to})
	}
	if len(all) == 0 {
		from, to := state.KindRange(state.KindValue)
		all = append(all, [2][]byte{from, to})
	}
	return all
}

// walk visits the selected values of a partition. It reaches entries only through the heads of their
// maps, so it never sees those of a cleared map.
func (s *Selection) walk(ctx context.Context, store *state.Store, p int32, visit func(*Value) error) error {
	w := &walker{ctx: ctx, store: store, partition: p, prefix: s.Prefix, visit: visit}
	for _, span := range s.spans() {
		w.expiries = &expiries{store: store, partition: p, from: append([]byte{state.KindExpiry}, span[0][1:]...)}
		if err := store.Scan(p, span[0], span[1], 0, w.row); err != nil {
			return err
		}
	}
	return w.entries()
}

// A walker holds the state of one walk.
type walker struct {
	ctx       context.Context
	store     *state.Store
	partition int32
	prefix    string
	visit     func(*Value) error
	expiries  *expiries
	// heads are those of the address at hand. Its entries come behind all its states, because an
	// import keeps only adjacent states in one transaction.
	heads []*Value
}

func (w *walker) row(key, row []byte) error {
	if w.ctx.Err() != nil || task.KindOf(state.Row{Key: key, Value: row}) != task.RowState {
		return context.Cause(w.ctx)
	}
	at, name, err := state.ParseValueKey(key)
	if err != nil || !strings.HasPrefix(at.ID, w.prefix) {
		return err
	}
	if len(w.heads) > 0 && w.heads[0].Address != at {
		if err := w.entries(); err != nil {
			return err
		}
	}
	v := &Value{Address: at, State: name}
	if v.Value, err = state.ParseValue(row); err != nil {
		return err
	}
	if mapstate.IsType(v.Type) {
		v.Bytes = bytes.Clone(v.Bytes)
		w.heads = append(w.heads, v)
		return nil
	}
	if v.Expires, err = w.expiries.of(key); err != nil {
		return err
	}
	return w.visit(v)
}

// entries visits the entries of the maps that were collected.
func (w *walker) entries() error {
	for _, head := range w.heads {
		err := VisitEntries(w.store, w.partition, head, func(v *Value) error {
			if w.ctx.Err() != nil {
				return context.Cause(w.ctx)
			}
			return w.visit(v)
		})
		if err != nil {
			return err
		}
	}
	w.heads = nil
	return nil
}
