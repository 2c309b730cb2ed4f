package mapstate

import "testing"

func TestACautiousCallSpeculatesOnlyAsALastResort(t *testing.T) {
	r := Rounds{Cautious: true}
	r.Shrink(2)
	for round := range MaxRounds {
		if _, err := r.Want(Wanted{Messages: 1, Reads: []Read{{Map: "m", Keys: []string{"k"}}}}, 1); err != nil {
			t.Fatal(err)
		}
		if whole := r.wanted["m"].wantsWhole; whole != (round >= lastResortRound) {
			t.Fatalf("in round %d the map is sent whole: %t", round, whole)
		}
	}
	r.sentWhole = true
	if r.IsSpeculative() {
		t.Error("a call that fails would begin anew for ever")
	}
}
