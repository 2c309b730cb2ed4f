package adminapi

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapkey"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
)

// entryPath differs from the path of the state, so a worker without maps refuses the change of an entry
// and cannot take it for a change of the whole map. The key is in the query, because it may be empty
// or a dot.
const entryPath = "/state/{state}/entry"

// KeyInput names an entry. Huma takes an empty parameter for a missing one, so storedKey requires it.
type KeyInput struct {
	Key string `query:"key" doc:"Key of the entry, as the list shows it. It is required, and may be the empty text"`
}

// EntryInput names the entry to read.
type EntryInput struct {
	StateInput
	KeyInput
}

// EntryChangeInput names the entry to change.
type EntryChangeInput struct {
	MatchInput
	KeyInput
}

// SetEntryInput is a new value of an entry.
type SetEntryInput struct {
	EntryChangeInput
	AddInput
	Body NewValue
}

// EntriesInput are the parameters of /entries.
type EntriesInput struct {
	StateInput
	From   string `query:"from" doc:"Only entries from this key on. Of a tuple, the first parts are enough"`
	Limit  int    `query:"limit" doc:"Most entries in the answer" minimum:"1" maximum:"1000" default:"100"`
	Cursor string `query:"cursor" doc:"The cursor of the page before; empty for the first page"`
}

// EntryList is the answer of /entries.
type EntryList struct {
	Name    string             `json:"name"`
	Type    string             `json:"type" doc:"Type name of the map: statefun.kafka.map[KEY]ENTRY"`
	Entries []control.MapEntry `json:"entries" nullable:"false" doc:"In the order of their keys, without those that have expired"`
	Cursor  string             `json:"cursor,omitempty" doc:"Where the next page begins; absent on the last page. A page with large or many expired entries is shorter, and may be empty"`
}

// entryAnswer is one entry with the header for a later If-Match.
type entryAnswer struct {
	ETag string `header:"ETag"`
	Body control.MapEntry
}

// addEntries registers the paths of maps. Keys are data as values are, so reads need the same role.
func (s *Server) addEntries() {
	read := func(id, path, summary string) huma.Operation {
		return s.ofAddress(s.read(id, addressPath+path, summary, access.ReadPayloads))
	}
	huma.Register(s.api, read("listEntries", "/state/{state}/entries", "The committed entries of a map"), s.entries)
	huma.Register(s.api, read("getEntry", entryPath, "One committed entry of a map"), s.entry)
	huma.Register(s.api, s.change("setEntry", http.MethodPut, entryPath, "Write one entry of a map; a new map needs its own type in the body"), s.setEntry)
	huma.Register(s.api, s.change("deleteEntry", http.MethodDelete, entryPath, "Delete one entry of a map"), s.deleteEntry)
}

func (s *Server) entries(ctx context.Context, in *EntriesInput) (*body[EntryList], error) {
	start, err := parseEntryCursor(in.Cursor)
	if err != nil {
		return nil, err
	}
	if in.From != "" {
		from, err := s.keyIn(ctx, in.State, "from", mapkey.ParseBound)
		if err != nil {
			return nil, err
		}
		start = max(start, from)
	}
	list, err := s.readEntries(ctx, control.EntryQuery{State: in.State, Span: mapstate.Span{Start: start, Stop: mapstate.End}, Limit: in.Limit})
	return &body[EntryList]{list}, err
}

func (s *Server) entry(ctx context.Context, in *EntryInput) (*entryAnswer, error) {
	key, err := s.keyIn(ctx, in.State, "key", mapkey.Parse)
	if err != nil {
		return nil, err
	}
	list, err := s.readEntries(ctx, control.EntryQuery{State: in.State, Span: mapstate.Span{Start: key, Stop: mapstate.After(key)}, Limit: 1})
	if err != nil {
		return nil, err
	}
	if len(list.Entries) == 0 {
		return nil, problem(fmt.Sprintf("entry %q of %s", in.Key, quotedMap(ctx, in.State)), control.ErrNotFound)
	}
	return &entryAnswer{`"` + list.Entries[0].ETag + `"`, list.Entries[0]}, nil
}

// readEntries is the only way by which entries leave the worker. It refuses a masked map as a whole:
// a cursor would show a key, and the status would show whether a key exists.
func (s *Server) readEntries(ctx context.Context, q control.EntryQuery) (EntryList, error) {
	if s.isMasked(q.State) {
		return EntryList{}, huma.Error403Forbidden(quotedMap(ctx, q.State) + " is masked, so neither its keys nor its values are shown")
	}
	page, err := s.worker.Entries(ctx, addressOf(ctx), q)
	if err != nil {
		return EntryList{}, problem(quotedMap(ctx, q.State), err)
	}
	list := EntryList{Name: q.State, Type: page.Type, Entries: []control.MapEntry{}}
	keyType, _ := mapstate.SplitType(page.Type)
	shown := s.shownTo(ctx)
	for _, e := range page.Entries {
		e.Key = mapkey.Show(keyType, e.Key)
		shown.add(&e.Value)
		list.Entries = append(list.Entries, e)
	}
	if page.Next != nil {
		list.Cursor = entryCursor(*page.Next)
	}
	return list, nil
}

func (s *Server) setEntry(ctx context.Context, in *SetEntryInput) (*body[control.Committed], error) {
	mapType, err := s.writtenMapType(ctx, in.State, in.Body.Type)
	if err != nil {
		return nil, err
	}
	_, in.Body.Type = mapstate.SplitType(mapType)
	value, err := s.encodeState(&in.Body)
	if err != nil {
		return nil, err
	}
	return s.changeEntry(ctx, &in.MatchInput, in.AddInput, control.Change{Action: control.ActionSetEntry, Type: mapType, Value: value})
}

// writtenMapType returns the type of the map that gets an entry. The caller may give that type, the type
// of the entries, or none.
func (s *Server) writtenMapType(ctx context.Context, name, given string) (string, error) {
	if mapstate.IsType(given) {
		return given, nil
	}
	mapType, err := s.mapType(ctx, name)
	_, entryType := mapstate.SplitType(mapType)
	switch {
	case errors.Is(err, control.ErrNotFound):
		return "", huma.Error422UnprocessableEntity(fmt.Sprintf("%s: %v; a new map needs its type, %s", quotedMap(ctx, name), err, mapstate.Type("KEY", "ENTRY")))
	case err != nil:
		return "", problem(quotedMap(ctx, name), err)
	case given != "" && given != entryType:
		return "", huma.Error422UnprocessableEntity(fmt.Sprintf("the entries of %s have type %s, not %s: leave the type out", quotedMap(ctx, name), entryType, given))
	}
	return mapType, nil
}

func (s *Server) deleteEntry(ctx context.Context, in *EntryChangeInput) (*body[control.Committed], error) {
	mapType, err := s.mapType(ctx, in.State)
	if err != nil {
		return nil, problem(quotedMap(ctx, in.State), err)
	}
	return s.changeEntry(ctx, &in.MatchInput, AddInput{}, control.Change{Action: control.ActionDeleteEntry, Type: mapType})
}

// changeEntry completes a change that has the type of its map, and makes it.
func (s *Server) changeEntry(ctx context.Context, in *MatchInput, add AddInput, c control.Change) (*body[control.Committed], error) {
	key, err := storedKey(ctx, c.Type, "key", mapkey.Parse)
	if err != nil {
		return nil, err
	}
	match, err := readTag(in.IfMatch)
	if err == nil {
		match, err = add.or(match)
	}
	if err != nil {
		return nil, err
	}
	c.State, c.Key, c.Match, c.Masks = in.State, key, match, s.isMasked
	return s.makeChange(ctx, in.ChangeInput, c)
}

// mapType returns the stored or declared type of a map, or the error of the worker.
func (s *Server) mapType(ctx context.Context, name string) (string, error) {
	page, err := s.worker.Entries(ctx, addressOf(ctx), control.EntryQuery{State: name})
	return page.Type, err
}

// keyParser is mapkey.Parse or mapkey.ParseBound.
type keyParser func(keyType, shown string) (string, error)

// keyIn is storedKey for a map whose type the worker has to tell.
func (s *Server) keyIn(ctx context.Context, name, parameter string, parse keyParser) (string, error) {
	mapType, err := s.mapType(ctx, name)
	if err != nil {
		return "", problem(quotedMap(ctx, name), err)
	}
	return storedKey(ctx, mapType, parameter, parse)
}

// storedKey reads the key in a parameter of the query. Its errors have the form that ParseDetail reads.
func storedKey(ctx context.Context, mapType, parameter string, parse keyParser) (string, error) {
	given := senderOf(ctx).request.URL.Query()[parameter]
	if len(given) != 1 {
		return "", huma.Error422UnprocessableEntity("query." + parameter + ": give exactly one key, in percent-encoding")
	}
	keyType, _ := mapstate.SplitType(mapType)
	key, err := parse(keyType, given[0])
	if err != nil {
		return "", huma.Error422UnprocessableEntity("query." + parameter + ": " + err.Error())
	}
	return key, nil
}

func entryCursor(key string) string { return "1" + base64.RawURLEncoding.EncodeToString([]byte(key)) }

// parseEntryCursor is the reverse of entryCursor. No cursor gives the lowest key.
func parseEntryCursor(cursor string) (string, error) {
	key, err := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(cursor, "1"))
	if cursor != "" && (err != nil || entryCursor(string(key)) != cursor || mapstate.CheckKey(string(key)) != nil) {
		return "", huma.Error422UnprocessableEntity("the cursor is none that an answer had: leave it out to begin anew")
	}
	return string(key), nil
}

// quotedMap names a map of the request's address in an error.
func quotedMap(ctx context.Context, name string) string {
	return "map " + name + " of " + quoted(addressOf(ctx))
}
