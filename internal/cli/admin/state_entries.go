package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/pflag"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// entriesPerPage is the default of state get --limit.
const entriesPerPage = 100

// addKeyFlag defines --key. The empty text is a key, so only Changed tells whether the flag was given.
func addKeyFlag(flags *pflag.FlagSet) *pflag.Flag {
	flags.String("key", "", "only the entry of a map with this key, written as state get shows it")
	cli.IgnoreVariables(flags, "key")
	return flags.Lookup("key")
}

func addPageFlags(flags *pflag.FlagSet, page *client.EntryFilter) {
	flags.StringVar(&page.From, "from", "", "list the entries of a map from this key on")
	flags.StringVar(&page.Cursor, "cursor", "", "list the next page of a map; the page before prints this value")
	flags.IntVar(&page.Limit, "limit", entriesPerPage, "most entries of a map to list, up to 1000")
	cli.IgnoreVariables(flags, "from", "cursor", "limit")
}

// printNamedState prints a value, or a page of a map.
func (s *session) printNamedState(ctx context.Context, at protocol.Address, name string, page client.EntryFilter) error {
	value, err := s.api.StateValue(ctx, at, name)
	if err != nil {
		return err
	}
	if !value.IsMap() && page.From == "" && page.Cursor == "" {
		s.noteExpired(value.Expired)
		return s.printValue(value, name, &value.Value)
	}
	list, err := s.api.Entries(ctx, at, name, page)
	if err != nil {
		return err
	}
	return s.print(list, func() error {
		err := s.printEntries(list.Entries, list.Cursor != "")
		if list.Cursor != "" {
			words := []string{"state", "get", wording.Address(at.String()), name, "--cursor", list.Cursor}
			if page.Limit != entriesPerPage {
				words = append(words, "--limit", strconv.Itoa(page.Limit))
			}
			fmt.Fprintf(s.Out, "\nThe next page: %s\n", s.nextCommand(words...))
		}
		return err
	})
}

func (s *session) printEntries(entries []control.MapEntry, more bool) error {
	if len(entries) == 0 {
		text := "no entries"
		if more {
			text = "all entries of this page have expired"
		}
		fmt.Fprintln(s.Out, text)
		return nil
	}
	t := cli.NewTable("KEY", "EXPIRES", "VALUE")
	for i := range entries {
		t.Add(wording.ShellWord(entries[i].Key), expiryText(entries[i].Expires, entries[i].Expired), valueText(&entries[i].Value))
	}
	return t.Print(s.Out)
}

// entryName is the entry that a command with --key is about.
type entryName struct {
	at         protocol.Address
	state, key string
}

func (e entryName) String() string {
	return fmt.Sprintf("entry %s of map %s of %s", wording.ShellWord(e.key), wording.ShellWord(e.state), wording.AddressWord(e.at.String()))
}

func (s *session) printEntry(ctx context.Context, e entryName) error {
	entry, err := s.api.Entry(ctx, e.at, e.state, e.key)
	if err != nil {
		return err
	}
	s.noteExpired(entry.Expired)
	return s.printValue(entry, e.state, &entry.Value)
}

// setEntry writes an entry. The type is that of --type, and fill gives a value of a type its content.
func (s *session) setEntry(ctx context.Context, c *changeFlags, e entryName, typename string, fill func(*control.Value) error) error {
	now, etag, err := s.currentEntry(ctx, e)
	if err != nil {
		return err
	}
	mapType, err := s.mapTypeOf(ctx, e, typename)
	if err != nil {
		return err
	}
	var value control.Value
	_, value.Type = mapstate.SplitType(mapType)
	if err := fill(&value); err != nil {
		return err
	}
	body := newValue(&value)
	body.Type = cmp.Or(typename, mapType)
	what := fmt.Sprintf("set %s\n  now: %s\n  new: %s", e, now, typedText(&value))
	change := client.SetEntry(e.at, e.state, e.key, body).IfMatch(etag)
	if now == stateText(nil) && c.asks() {
		change = change.IfAbsent()
	}
	return s.changeOne(ctx, c, what, change)
}

// mapTypeOf returns the type of an entry's map: the one that was given, or else the one that the worker knows.
func (s *session) mapTypeOf(ctx context.Context, e entryName, given string) (string, error) {
	if mapstate.IsType(given) {
		return given, nil
	}
	known, err := s.api.StateValue(ctx, e.at, e.state)
	switch {
	case hasKind(err, client.NotFound):
		return "", cli.Usagef("%s has no map %s yet: give the map's type with --type, like '%s'",
			wording.AddressWord(e.at.String()), wording.ShellWord(e.state), mapstate.Type("text", values.String))
	case err != nil:
		return "", err
	case !known.IsMap():
		return "", cli.Usagef("state %s is no map: leave --key out", wording.ShellWord(e.state))
	}
	return known.Value.Type, nil
}

func (s *session) deleteEntry(ctx context.Context, c *changeFlags, e entryName) error {
	now, etag, err := s.currentEntry(ctx, e)
	if err != nil {
		return err
	}
	what := fmt.Sprintf("delete %s\n  now: %s", e, now)
	return s.changeOne(ctx, c, what, client.DeleteEntry(e.at, e.state, e.key).IfMatch(etag))
}

// currentEntry returns what the user is shown of an entry before its change, and the ETag of that value.
func (s *session) currentEntry(ctx context.Context, e entryName) (text, etag string, err error) {
	entry, err := s.api.Entry(ctx, e.at, e.state, e.key)
	switch {
	case hasKind(err, client.NotFound):
		return stateText(nil), "", nil
	case hasKind(err, client.Forbidden): // The entries of a masked map may still be changed.
		return "(not shown: " + hiddenReasons + ")", "", nil
	case err != nil:
		return "", "", err
	}
	return typedText(&entry.Value), entry.ETag, nil
}

func hasKind(err error, kind client.Kind) bool {
	e, is := errors.AsType[*client.Error](err)
	return is && e.Kind == kind
}
