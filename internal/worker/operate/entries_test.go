package operate

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

var ordersType = mapstate.Type("text", "test/order")

func ofOrder(action control.Action, key string) control.Change {
	return control.Change{Action: action, State: "orders", Type: ordersType, Key: key}
}

// commitChange makes a change of ada, and writes its rows to the store.
func commitChange(t *testing.T, c *Control, s *still, change control.Change) string {
	t.Helper()
	done, err := c.Change(t.Context(), ada, change)
	if err != nil {
		t.Fatal(err)
	}
	at := state.Position{Offset: int64(len(s.writes)), TopicID: [16]byte{1}}
	if err := c.app.Store.Apply([]state.Change{{Rows: s.task.Cut("t", time.Now()).Rows, Position: at}}); err != nil {
		t.Fatal(err)
	}
	s.task.Committed()
	return done.Done
}

func ordersIn(t *testing.T, c *Control, span mapstate.Span) []control.MapEntry {
	t.Helper()
	page, err := c.Entries(t.Context(), ada, control.EntryQuery{State: "orders", Span: span, Limit: 100})
	if err != nil || page.Type != ordersType {
		t.Fatal(page, err)
	}
	return page.Entries
}

func TestEntriesAreWrittenReadAndDeleted(t *testing.T) {
	c, s := operated(t)
	s.task.Registry.Declare(ada.Type, []protocol.StateSpec{{Name: "orders", Type: ordersType, Mode: protocol.ExpireAfterWrite, ExpireAfter: time.Hour}})
	keys := []string{"", "\x01", strings.Repeat("k", mapstate.MaxKeyBytes)}
	for _, key := range keys {
		commitChange(t, c, s, ofOrder(control.ActionSetEntry, key))
	}
	for i, key := range keys {
		one := ordersIn(t, c, mapstate.Span{Start: key, Stop: mapstate.After(key)})
		if len(one) != 1 || one[0].Key != key || one[0].Expires == nil || len(ordersIn(t, c, mapstate.All)) != len(keys)-i {
			t.Fatalf("key %q: %+v", key, one)
		}
		deletion := ofOrder(control.ActionDeleteEntry, key)
		deletion.Match = one[0].ETag
		commitChange(t, c, s, deletion)
	}
	for _, action := range []control.Action{control.ActionDeleteState, control.ActionForget} {
		commitChange(t, c, s, ofOrder(control.ActionSetEntry, "k"))
		done := commitChange(t, c, s, control.Change{Action: action, State: "orders"})
		if left := ordersIn(t, c, mapstate.All); len(left) > 0 || !strings.Contains(done, "their rows are deleted shortly after") {
			t.Errorf("%s says %q and leaves %v", action, done, left)
		}
	}
}

func TestAChangeThatWouldDamageAMapIsRefused(t *testing.T) {
	c, s := operated(t)
	commitChange(t, c, s, seven)
	commitChange(t, c, s, ofOrder(control.ActionSetEntry, ""))
	plain, entry := control.ActionSetState, control.ActionSetEntry
	for want, changes := range map[error][]control.Change{
		control.ErrInvalid: {
			{Action: plain, State: "orders"}, {Action: plain, State: "orders", Type: "a/b"},
			{Action: plain, State: "new", Type: ordersType}, {Action: plain, State: "new", Type: mapstate.ViewTypeOf(ordersType)},
			{Action: entry, State: "count", Type: ordersType}, {Action: entry, State: "orders", Type: mapstate.Type("int", "test/order")},
			{Action: entry, State: "new", Type: mapstate.Type("text", "")}, ofOrder(entry, "\x00"),
			{Action: entry, State: "new", Type: mapstate.Type("text", ordersType)},
			{Action: entry, State: "orders", Type: ordersType, Value: make([]byte, c.app.Sizes.Largest()-mapstate.MaxKeyBytes)},
		},
		control.ErrConflict: {{Action: entry, State: "orders", Type: ordersType, Match: "old"}},
		control.ErrNotFound: {ofOrder(control.ActionDeleteEntry, "other")},
	} {
		for i, change := range changes {
			if _, err := c.Change(t.Context(), ada, change); !errors.Is(err, want) {
				t.Errorf("change %d: %v, want %v", i, err, want)
			}
		}
	}
}

func TestTheChangeOfAnEntryWaitsForACallOrAbandonsIt(t *testing.T) {
	c, s := operated(t)
	call, change := s.call(t, ada), ofOrder(control.ActionSetEntry, "k")
	if c.isFree(0, ada, &change) || c.isFree(0, ada, new(ofOrder(control.ActionDeleteEntry, "k"))) {
		t.Error("the change does not wait")
	}
	for _, dry := range []bool{true, false} {
		change.DryRun, change.Abandon = dry, true
		_, err := c.Change(t.Context(), ada, change)
		if _, exists, _ := s.task.States.Entry(ada, "orders", "k"); err != nil || exists == dry || call.Current() != dry {
			t.Errorf("dry run %t: the entry exists: %t, the call counts: %t, %v", dry, exists, call.Current(), err)
		}
	}
}

func TestChangesTellNothingOfTheKeysOfAMaskedMap(t *testing.T) {
	c, s := operated(t)
	var said []string
	change := ofOrder("", "Grace")
	change.Masks = func(string) bool { return true }
	for _, change.Action = range []control.Action{control.ActionDeleteEntry, control.ActionSetEntry, control.ActionDeleteEntry} {
		said = append(said, commitChange(t, c, s, change))
	}
	change.Match = "*"
	_, err := c.Change(t.Context(), ada, change)
	for _, r := range s.writes {
		said = append(said, string(r.Record.Value), r.Entry.Sentence())
	}
	if said[0] != said[2] || !errors.Is(err, control.ErrInvalid) || strings.Contains(fmt.Sprint(said, err), "Grace") {
		t.Error(said, err)
	}
}
