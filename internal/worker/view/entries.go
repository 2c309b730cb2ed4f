package view

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

const (
	// entryPageBytes bounds the values of a page. A larger entry gets a page of its own.
	entryPageBytes = 1 << 20
	// expiredPerPage bounds the expired entries that a page passes, because the sweep may be far behind.
	expiredPerPage = 10_000
)

var errPageEnds = errors.New("the page of entries is full")

// Maps reads the committed maps of one address. Any goroutine may use it.
type Maps struct {
	Store     *state.Store
	Partition int32
	Address   protocol.Address
	Declared  []protocol.StateSpec // the states that the function is known to have
	Now       time.Time
	JudgedAt  time.Time // by the messages that wait, which get the entries that have expired since; zero: the map does not expire
}

// Entries returns a page as one commit has left it. If the map is cleared meanwhile, the page could
// be what the sweep has left of it, so it is read again.
func (m *Maps) Entries(ctx context.Context, q control.EntryQuery) (page control.EntryPage, err error) {
	key := state.ValueKey(m.Address, q.State)
	for ctx.Err() == nil {
		head, err := m.Store.Get(m.Partition, key)
		if err != nil {
			return page, err
		}
		if head == nil {
			return m.declaredMap(q.State)
		}
		page, err = m.scan(head, q)
		if err != nil {
			return page, err
		}
		again, err := m.Store.Get(m.Partition, key)
		if err != nil || bytes.Equal(head, again) {
			return page, err
		}
	}
	return page, ctx.Err()
}

// declaredMap returns the page of an empty map, of which nothing is stored.
func (m *Maps) declaredMap(name string) (control.EntryPage, error) {
	for _, spec := range m.Declared {
		if spec.Name == name && mapstate.IsType(spec.Type) {
			return control.EntryPage{Type: spec.Type}, nil
		}
	}
	return control.EntryPage{}, fmt.Errorf("%w: the address has no such map", control.ErrNotFound)
}

func (m *Maps) scan(headRow []byte, q control.EntryQuery) (page control.EntryPage, err error) {
	head, err := state.ParseValue(headRow)
	if err != nil {
		return page, err
	}
	stored, isMap := state.MapOf(m.Address, q.State, head)
	if !isMap {
		return page, fmt.Errorf("%w: the state is a value of type %s, which has no entries", control.ErrNotFound, head.Type)
	}
	page.Type = head.Type
	if q.Span.IsEmpty() {
		return page, nil
	}
	keys, size, expired := stored.Keys(), 0, 0
	err = m.Store.Scan(m.Partition, keys.Row(q.Span.Start), keys.Row(q.Span.Stop), 0, func(key, row []byte) error {
		e, err := state.ParseEntry(row)
		switch {
		case err != nil:
			return err
		case e.HasExpired(m.JudgedAt) && expired < expiredPerPage:
			expired++
		case e.HasExpired(m.JudgedAt), len(page.Entries) >= q.Limit, len(page.Entries) > 0 && size+len(e.Bytes) > entryPageBytes:
			page.Next = new(keys.Key(key))
			return errPageEnds
		default:
			size += len(e.Bytes)
			if m.JudgedAt.IsZero() {
				e.Expires = time.Time{}
			}
			entry := EntryOf(head.Type, keys.Key(key), e)
			entry.Expired = e.HasExpired(m.Now)
			page.Entries = append(page.Entries, entry)
		}
		return nil
	})
	if errors.Is(err, errPageEnds) {
		err = nil
	}
	return page, err
}

// EntryOf describes an entry of a map with the given type. It copies the entry's bytes.
func EntryOf(mapType, key string, e state.Entry) control.MapEntry {
	_, entryType := mapstate.SplitType(mapType)
	return control.MapEntry{
		Key: key, Value: control.Value{Type: entryType, Size: len(e.Bytes), Bytes: bytes.Clone(e.Bytes)},
		Expires: known(e.Expires), ETag: ETag(state.Value{Type: mapType, Bytes: e.Bytes}),
	}
}
