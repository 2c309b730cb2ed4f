package audit

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
)

// RuleHistory is broken if the topic of runs has not one record of a trip, with the state that its result says.
const RuleHistory Rule = "history"

// Ends reads the states in which runs have ended from the topic of runs, by id.
func (a Application) Ends(ctx context.Context) (map[string][]string, error) {
	ends := map[string][]string{}
	var unreadable error
	err := a.Read(ctx, a.topic("runs"), func(r *kgo.Record) {
		var entry struct{ Run *struct{ ID, State string } }
		unreadable = errors.Join(unreadable, json.Unmarshal(r.Value, &entry))
		if entry.Run != nil {
			ends[entry.Run.ID] = append(ends[entry.Run.ID], entry.Run.State)
		}
	})
	return ends, errors.Join(err, unreadable)
}

// checkEnd looks at what is kept of a trip: its record in the topic of runs, its result, and its steps unless it has a ticket.
func (r *TripReport) checkEnd(e *TripEvidence, id string, ticket bool) {
	kind, states := e.Trips[id].Kind, e.States[TripFunction+"/"+id]
	end, kept := "failed", []string{"ended", "history"}
	switch {
	case ticket:
		end, kept = "done", kept[:1]
	case kind == Cancelled:
		end = "cancelled"
	}
	r.Listed += len(e.Ends[id])
	if excused := e.EndsLeftOut && len(e.Ends[id]) == 0; !excused && !slices.Equal(e.Ends[id], []string{end}) {
		r.violate(RuleHistory, "the topic of runs has %s trip %s as %q, want once as %s", kind, id, e.Ends[id], end)
	}
	if left := slices.Sorted(maps.Keys(states)); !slices.Equal(left, kept) {
		r.violate(RuleJournal, "%s trip %s has the states %v, want %v", kind, id, left, kept)
	}
}
