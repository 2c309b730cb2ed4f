package operate

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapkey"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/windowtimer"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/view"
)

// sweptLater ends a sentence about a map that is deleted as a whole, which deletes only its head.
const sweptLater = "are unreadable at once, and their rows are deleted shortly after"

// Entries reads a page from the disk, beside the loop. It fails if the partition has been with another
// worker meanwhile, because a replay writes old rows to the disk.
func (c *Control) Entries(ctx context.Context, a protocol.Address, q control.EntryQuery) (page control.EntryPage, err error) {
	maps, before, err := c.mapsOf(ctx, a, q.State)
	if err != nil {
		return page, err
	}
	page, unread := maps.Entries(ctx, q)
	_, since, err := c.mapsOf(ctx, a, q.State)
	if err == nil && since != before {
		err = control.ErrRestoring
	}
	return page, cmp.Or(err, unread)
}

// mapsOf returns the reader for a map of an address, and the epoch of its partition.
func (c *Control) mapsOf(ctx context.Context, a protocol.Address, name string) (maps view.Maps, epoch any, err error) {
	asked := c.ask(ctx, func() {
		var t *task.Task
		t, epoch, err = c.loop.Owned(c.partitionOf(a))
		if err == nil {
			maps = view.Maps{Store: c.app.Store, Partition: t.Partition, Address: a, Declared: slices.Clone(t.Registry.States(a.Type)), Now: time.Now()}
			maps.JudgedAt, err = t.Ordering.JudgedAt(a, name, maps.Now)
		}
	})
	return maps, epoch, cmp.Or(asked, err)
}

// editEntry writes or deletes one entry of a map.
func (c *Control) editEntry(t *task.Task, a protocol.Address, o *control.Change) (done string, err error) {
	if err := checkMap(t, a, o); err != nil {
		return "", err
	}
	keyType, _ := mapstate.SplitType(o.Type)
	what := fmt.Sprintf("entry %q of map %q of %s", mapkey.Show(keyType, o.Key), o.State, a)
	masked := o.Masks != nil && o.Masks(o.State)
	if masked {
		what = fmt.Sprintf("the entry of the masked map %q of %s", o.State, a)
	}
	before, exists, err := t.States.Entry(a, o.State, o.Key)
	switch {
	case err != nil:
		return "", err
	case masked && o.Match != "":
		return "", fmt.Errorf("%w: map %q is masked, so no change may depend on its entries: leave If-Match out", control.ErrInvalid, o.State)
	case o.Match == control.Absent && exists && !before.HasExpired(c.loop.Now()):
		return "", fmt.Errorf("%w: the %s exists already", control.ErrConflict, what)
	case o.Match == control.Absent:
		return c.setEntry(t, a, o, what)
	case !exists && !masked && (o.Action == control.ActionDeleteEntry || o.Match != ""):
		return "", fmt.Errorf("%w: there is no %s", control.ErrNotFound, what)
	case o.Match != "" && o.Match != "*" && o.Match != view.EntryOf(o.Type, o.Key, before).ETag:
		return "", fmt.Errorf("%w: %s was changed in the meantime", control.ErrConflict, what)
	case o.Action == control.ActionSetEntry:
		return c.setEntry(t, a, o, what)
	case masked:
		what += ", if there was one"
	}
	return "deleted " + what, c.writeEntry(t, a, o, nil)
}

// checkMap refuses a change of an entry that does not fit the stored map.
func checkMap(t *task.Task, a protocol.Address, o *control.Change) error {
	head, _, err := t.States.Value(a, o.State)
	if err != nil {
		return err
	}
	if err := cmp.Or(mapstate.CheckEntryWrite(head.Type, o.Type), mapstate.CheckKey(o.Key)); err != nil {
		return invalidState(o.State, err)
	}
	return nil
}

func invalidState(name string, why error) error {
	return fmt.Errorf("%w: state %q: %w", control.ErrInvalid, name, why)
}

func (c *Control) setEntry(t *task.Task, a protocol.Address, o *control.Change, what string) (done string, err error) {
	if err := t.States.CheckValue(a, o.State, o.Type); err != nil {
		return "", fmt.Errorf("%w: %w", control.ErrInvalid, err)
	}
	_, entryType := mapstate.SplitType(o.Type)
	done = fmt.Sprintf("set %s to a value of type %s (%d bytes)", what, entryType, len(o.Value))
	if !slices.ContainsFunc(t.Registry.States(a.Type), func(s protocol.StateSpec) bool { return s.Name == o.State }) {
		done += "; the entry does not expire, because no call has declared the map since the worker started"
	}
	return done, c.writeEntry(t, a, o, append([]byte{}, o.Value...))
}

// writeEntry records and makes the change, unless it is a dry run. A nil value deletes the entry.
func (c *Control) writeEntry(t *task.Task, a protocol.Address, o *control.Change, value []byte) error {
	if o.DryRun {
		return nil
	}
	c.notify(t, windowtimer.ForWrite(a, o.State, o.Type, value, c.loop.Now()))
	c.abandonCall(t, a)
	c.recordChange(t, a, changeNote(string(o.Action), o.Caller), entryMutation(o.State, o.Type, o.Key, value))
	if value != nil {
		return t.States.SetEntry(a, o.State, o.Type, o.Key, value, c.loop.Now())
	}
	t.Rows.Touch() // A masked map may lack the entry, and only an offset of the group proves the commit.
	return t.States.DeleteEntry(a, o.State, o.Key, c.loop.Now())
}

// entryMutation is the change of one entry as the recorded calls have it. A nil value is a deletion.
func entryMutation(name, mapType, key string, value []byte) protocol.Mutation {
	changes := mapstate.Changes{Entries: []mapstate.Entry{{Key: key, Value: value}}}
	return protocol.Mutation{Name: name, Type: mapstate.ChangesTypeOf(mapType), Value: changes.Append(nil)}
}
