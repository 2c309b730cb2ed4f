package view

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

func TestAPageOfEntriesIsBounded(t *testing.T) {
	now := time.UnixMilli(1_000_000)
	live, expired := []state.Entry{{Expires: now.Add(time.Millisecond)}}, []state.Entry{{Expires: now}}
	half, large := state.Entry{Bytes: make([]byte, entryPageBytes/2)}, state.Entry{Bytes: make([]byte, entryPageBytes+1)}
	for name, c := range map[string]struct {
		entries []state.Entry
		pages   []int
	}{
		"by its limit":            {slices.Repeat(live, 201), []int{100, 100, 1}},
		"with an expired rest":    {slices.Concat(slices.Repeat(live, 100), expired), []int{100}},
		"by its bytes":            {[]state.Entry{half, half, half, large, half}, []int{2, 1, 1, 1}},
		"by the expired entries":  {slices.Concat(slices.Repeat(expired, expiredPerPage+1), live), []int{0, 1}},
		"by the map's generation": {nil, []int{0}},
	} {
		reader := Maps{Store: newStore(t), Address: functionAt("ada"), Now: now, JudgedAt: now}
		m, cleared := state.Map{Address: reader.Address, Name: "m", Generation: "1"}, state.Map{Address: reader.Address, Name: "m", Generation: "2"}
		rows := []state.Row{
			{Key: state.ValueKey(m.Address, "m"), Value: state.AppendValue(nil, m.Head(mapstate.Type("text", "a/b")))},
			{Key: cleared.Keys().Row("old"), Value: state.AppendEntry(nil, live[0])},
		}
		for i, e := range c.entries {
			rows = append(rows, state.Row{Key: m.Keys().Row(fmt.Sprintf("%05d", i)), Value: state.AppendEntry(nil, e)})
		}
		if err := reader.Store.Apply([]state.Change{{Rows: rows, Position: state.Position{Offset: 1, TopicID: [16]byte{1}}}}); err != nil {
			t.Fatal(err)
		}
		var pages []int
		for next := new(""); next != nil && len(pages) <= len(c.pages); {
			page, err := reader.Entries(t.Context(), control.EntryQuery{State: "m", Span: mapstate.Span{Start: *next, Stop: mapstate.End}, Limit: 100})
			if err != nil {
				t.Fatal(err)
			}
			pages, next = append(pages, len(page.Entries)), page.Next
		}
		if !slices.Equal(pages, c.pages) {
			t.Errorf("%s: pages of %v entries, want %v", name, pages, c.pages)
		}
	}
}

func TestEntriesAreNoStatesOfAnAddress(t *testing.T) {
	r := Reader{Store: newStore(t)}
	row := state.Row{Key: state.NewMap(functionAt("ada"), "m").Keys().Row("k"), Value: state.AppendEntry(nil, state.Entry{})}
	if err := r.Store.Apply([]state.Change{{Rows: []state.Row{row}, Position: state.Position{Offset: 1, TopicID: [16]byte{1}}}}); err != nil {
		t.Fatal(err)
	}
	under, _, _ := state.ParseValueKey(row.Key)
	if v, err := r.readState(t.Context(), 0, under, nil); err != nil || v.Found {
		t.Error(v, err)
	}
}
