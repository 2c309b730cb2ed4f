package audit

import (
	"slices"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/history"
)

func request(key, trip, what string) Delivery {
	return Delivery{ID: key, Sender: trip, Value: history.Entry{Input: what}}
}

// soundTrips has a ticket whose charge came again under its key, a trip that was cancelled after it had paid, and one that was declined.
// The ticket has taken two steps, the first of them in three attempts.
func soundTrips() TripEvidence {
	flights := []string{"f"}
	return TripEvidence{
		Trips: map[string]Trip{"p": {Kind: Plain, Flights: flights, Steps: 2}, "c": {Kind: Cancelled, Flights: flights}, "d": {Kind: Declined, Flights: flights}},
		Events: map[string][]string{
			"p": {"began", "screened", "result ticket of version 2", "advice b c"}, "c": {"began", "result Cancelled"}, "d": {"began", "result the bank says 402"},
		},
		Bank: []Delivery{request("1", "p", "charge"), request("1", "p", "charge"), request("2", "c", "charge"), request("3", "c", "refund")},
		States: map[string]map[string][]byte{
			"trip/p": {"ended": nil}, "trip/c": {"ended": nil, "history": nil}, "flight/f": {"held": []byte(`["p"]`)},
			"trip/d": {"ended": nil, "history": nil},
		},
		Attempts: []Attempt{{"p", 0, "k0", "", ""}, {"p", 0, "k0", "", "a"}, {"p", 0, "k0", "", "b"}, {"p", 1, "k1", "b", "c"}},
		Ends:     map[string][]string{"p": {"done"}, "c": {"cancelled"}, "d": {"failed"}},
	}
}

func TestSoundTripsAreCounted(t *testing.T) {
	r := CheckTrips(soundTrips())
	if len(r.Violations) > 0 || r.Tickets != [2]int{0, 1} || r.Charges != 2 || r.Refunds != 1 || r.Again != 1 ||
		r.Steps != 2 || r.Replaced != 1 || r.FailedAttempts != 1 || r.Listed != 3 {
		t.Errorf("the report is %+v", r)
	}
}

func TestEachFaultOfATripIsFound(t *testing.T) {
	for name, c := range map[string]struct {
		rule  Rule
		plant func(*TripEvidence)
	}{
		"a charge under a second key":  {RuleCharge, func(e *TripEvidence) { e.Bank[1].ID = "4" }},
		"a ticket without a charge":    {RuleCharge, func(e *TripEvidence) { e.Bank = e.Bank[2:] }},
		"a charge without a ticket":    {RuleCharge, func(e *TripEvidence) { e.Bank = append(e.Bank, request("4", "d", "charge")) }},
		"no refund":                    {RuleCharge, func(e *TripEvidence) { e.Bank = e.Bank[:3] }},
		"no result":                    {RuleResult, func(e *TripEvidence) { e.Events["d"] = e.Events["d"][:1] }},
		"two results":                  {RuleResult, func(e *TripEvidence) { e.Events["c"] = append(e.Events["c"], "result Cancelled") }},
		"two beginnings":               {RuleResult, func(e *TripEvidence) { e.Events["c"] = append(e.Events["c"], "began") }},
		"a result of another kind":     {RuleResult, func(e *TripEvidence) { e.Events["d"][1] = "result Timeout" }},
		"a new step that was left out": {RuleVersion, func(e *TripEvidence) { e.Events["p"] = slices.Delete(e.Events["p"], 1, 2) }},
		"a seat without a ticket":      {RuleSeat, func(e *TripEvidence) { e.States["flight/f"]["held"] = []byte(`["p","d"]`) }},
		"two seats for a ticket":       {RuleSeat, func(e *TripEvidence) { e.States["flight/f"]["held"] = []byte(`["p","p"]`) }},
		"a ticket without a seat":      {RuleSeat, func(e *TripEvidence) { delete(e.States, "flight/f") }},
		"a journal that is left":       {RuleJournal, func(e *TripEvidence) { e.States["trip/p"]["journal"] = nil }},
		"a page that is left":          {RuleJournal, func(e *TripEvidence) { e.States["trip/d"]["journal_2"] = nil }},
		"no history":                   {RuleJournal, func(e *TripEvidence) { delete(e.States["trip/c"], "history") }},
		"a step on a replaced result":  {RuleUncommitted, func(e *TripEvidence) { e.Attempts = append(e.Attempts, Attempt{"p", 1, "k1", "a", "d"}) }},
		"a step on a lost result":      {RuleUncommitted, func(e *TripEvidence) { e.Attempts = append(e.Attempts, Attempt{"c", 1, "k2", "x", "y"}) }},
		"a result of no attempt":       {RuleStep, func(e *TripEvidence) { e.Attempts = e.Attempts[:3] }},
		"a step that was left out":     {RuleStep, func(e *TripEvidence) { e.Events["p"][3] = "advice b" }},
		"a step with two keys":         {RuleStepKey, func(e *TripEvidence) { e.Attempts[2].Key = "k2" }},
		"two steps with one key":       {RuleStepKey, func(e *TripEvidence) { e.Attempts[3].Key = "k0" }},
		"a run that is not listed":     {RuleHistory, func(e *TripEvidence) { delete(e.Ends, "d") }},
		"a run that is listed twice":   {RuleHistory, func(e *TripEvidence) { e.Ends["p"], e.EndsLeftOut = []string{"done", "done"}, true }},
		"a time-out in spite of an approval": {RuleOvertaken, func(e *TripEvidence) {
			e.Trips["d"], e.Events["d"][1], e.InTime = Trip{Kind: Punctual}, "result Timeout", map[string]bool{"d": true}
		}},
	} {
		e := soundTrips()
		c.plant(&e)
		if got := CheckTrips(e).Violations; len(got) != 1 || got[0].Rule != c.rule {
			t.Errorf("%s: got %v, want one violation of %s", name, got, c.rule)
		}
	}
}
