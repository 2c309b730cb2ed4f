package controltest

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
)

// Generation is what the head of each map holds. No operator should ever see it.
const Generation = "0123456789abcdef"

// SetEntry writes an entry of a map. The key is in its stored form.
func (a *Application) SetEntry(at protocol.Address, name, mapType, key string, value []byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.at(at).setEntry(name, mapType, key, value)
}

func (e *address) setEntry(name, mapType, key string, value []byte) {
	if e.entries == nil {
		e.entries = map[string]map[string][]byte{}
	}
	if e.state[name].Type != mapType || e.entries[name] == nil {
		e.state[name], e.entries[name] = control.Value{Type: mapType, Size: len(Generation), Bytes: []byte(Generation)}, map[string][]byte{}
	}
	e.entries[name][key] = value
}

// Entries implements control.Worker.
func (w *Worker) Entries(ctx context.Context, at protocol.Address, q control.EntryQuery) (page control.EntryPage, err error) {
	if err := w.enterAt(ctx, at); err != nil {
		return page, err
	}
	defer w.leave()
	e := w.application.addresses[at]
	if e == nil || !mapstate.IsType(e.state[q.State].Type) {
		return page, fmt.Errorf("%w: the address has no such map", control.ErrNotFound)
	}
	page.Type = e.state[q.State].Type
	_, entryType := mapstate.SplitType(page.Type)
	keys := slices.DeleteFunc(slices.Sorted(maps.Keys(e.entries[q.State])), func(key string) bool { return !q.Span.Has(key) })
	if len(keys) > q.Limit {
		keys, page.Next = keys[:q.Limit], &keys[q.Limit]
	}
	for _, key := range keys {
		b := e.entries[q.State][key]
		page.Entries = append(page.Entries, control.MapEntry{
			Key: key, Value: control.Value{Type: entryType, Size: len(b), Bytes: b}, ETag: etag(control.Value{Bytes: b}), Expired: w.application.expired,
		})
	}
	return page, nil
}

func (e *address) planEntry(c control.Change) (apply func(), err error) {
	value, exists := e.entries[c.State][c.Key]
	switch {
	case c.Match == control.Absent && exists:
		return nil, fmt.Errorf("%w: the entry exists already", control.ErrConflict)
	case c.Match == control.Absent:
	case !exists && (c.Match != "" || c.Action == control.ActionDeleteEntry):
		return nil, fmt.Errorf("%w: the entry of map %q", control.ErrNotFound, c.State)
	case c.Match != "" && c.Match != "*" && c.Match != etag(control.Value{Bytes: value}):
		return nil, fmt.Errorf("%w: the entry was changed in the meantime", control.ErrConflict)
	case c.Action == control.ActionDeleteEntry:
		return func() { delete(e.entries[c.State], c.Key) }, nil
	}
	return func() { e.setEntry(c.State, c.Type, c.Key, c.Value) }, nil
}
