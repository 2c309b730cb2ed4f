package main

import (
	"slices"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/history"
	"github.com/statefun-kafka/statefun-kafka/test/harness/load"
)

// TestRecordsThatAreLeftInACutLogAreDue lets one record be cut off before anybody read it, and another one after it was
// processed. Both lead to further inputs.
func TestRecordsThatAreLeftInACutLogAreDue(t *testing.T) {
	g := load.NewGenerator(3, []load.Ingress{{Topic: "in", Partitions: 8, Targets: []string{"a"}, Keyed: true}}, 20)
	l := &cutLogs{gone: map[string]history.Input{}}
	var roots []history.Input
	for len(roots) < 40 {
		root := g.Next()
		roots = append(roots, history.Input{ID: root.Command.ID, Address: "a/" + root.Key})
	}
	family := func(root history.Input) (ids []string) {
		ids = []string{root.ID}
		for _, in := range g.Inputs {
			if slices.Contains(ids, in.Parent) {
				ids = append(ids, in.ID)
			}
		}
		return ids
	}
	slices.SortStableFunc(roots, func(a, b history.Input) int { return len(family(b)) - len(family(a)) })
	unread, done := roots[0], roots[1]
	l.gone[unread.ID], l.gone[done.ID] = unread, done
	l.follow(g.Inputs)
	due := l.due(g.Inputs, func(id, address string) bool { return id == done.ID && address == done.Address })
	missing := family(unread)
	if len(missing) < 3 || len(due) != len(g.Inputs)-len(missing) {
		t.Fatalf("%d of %d inputs are due, want all but %v", len(due), len(g.Inputs), missing)
	}
	for _, in := range due {
		if slices.Contains(missing, in.ID) {
			t.Errorf("%s is due, which a record leads to that nobody can read", in.ID)
		}
	}
	// Nothing came: what is left in the log is missed, by name.
	if lost := count(history.Check(l.due(g.Inputs, func(string, string) bool { return false }), history.Log{}), history.RuleLost); lost == 0 {
		t.Error("the check does not miss the records that are left")
	}
}
