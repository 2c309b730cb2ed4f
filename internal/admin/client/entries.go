package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// EntryFilter selects a page of a map.
type EntryFilter struct {
	From   string // the lowest key, as operators see it; empty: the first
	Cursor string // of the page before
	Limit  int
}

// Entries returns one page of a map.
func (c *Client) Entries(ctx context.Context, at protocol.Address, name string, f EntryFilter) (*adminapi.EntryList, error) {
	return read[adminapi.EntryList](ctx, c, atMost(f.Limit).with(url.Values{"from": {f.From}, "cursor": {f.Cursor}}).at(at, "state", name, "entries"))
}

// Entry returns one entry of a map.
func (c *Client) Entry(ctx context.Context, at protocol.Address, name, key string) (*control.MapEntry, error) {
	return read[control.MapEntry](ctx, c, request{}.atEntry(at, name, key))
}

// SetEntry writes one entry of a map.
func SetEntry(at protocol.Address, name, key string, value adminapi.NewValue) Change {
	return Change{request{method: http.MethodPut, body: value}.atEntry(at, name, key)}
}

// DeleteEntry deletes one entry of a map.
func DeleteEntry(at protocol.Address, name, key string) Change {
	return Change{request{method: http.MethodDelete}.atEntry(at, name, key)}
}

func (r request) atEntry(a protocol.Address, name, key string) request {
	return r.at(a, "state", name, "entry").with(url.Values{"key": {key}})
}
