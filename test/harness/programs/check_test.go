package programs

import (
	"errors"
	"maps"
	"slices"
	"testing"
)

func TestTheChecksPassLiveResultsAndFindEachFault(t *testing.T) {
	for seed := range uint64(Shapes) {
		p := New(seed)
		g := Group{p}
		if err := errors.Join(g.Audit(p.Results), p.Compare(p.Results, nil), p.CheckArrival(p.Results, p.Slots)); err != nil {
			t.Fatal(err)
		}
		key := p.Acts[p.Records[0]].At.String()
		live := p.Results[key]
		with := func(results ...[]string) Results {
			changed := maps.Clone(p.Results)
			changed[key] = slices.Concat(results...)
			return changed
		}
		if g.Audit(with(live[1:])) == nil || g.Audit(with(live[:1], live)) == nil {
			t.Errorf("program %d: a lost or a doubled record passes", seed)
		}
		late := with(live[1:], live[:1])
		if len(live) > 1 && (p.Compare(late, []Report{{key, 1}}) == nil || p.Compare(late, []Report{{key, 0}}) != nil) {
			t.Errorf("program %d: a late record is not excused by its own report alone", seed)
		}
	}
}

// Act 1 is a timer from before the outage that takes pages, within the lifetime of what act 2 has written.
func TestTheDefaultOrderKeepsAStateForATimerButNotForItsFurtherPages(t *testing.T) {
	at := Address{ID: "a"}
	p := &Program{Records: []int{2}, Acts: []Act{{}, {At: at, Slot: 2, Page: true}, {At: at, Write: true, Timer: 1, Delay: 2}}}
	if err := p.CheckArrival(Results{at.String(): {"2:", "1:2:3,4", "1::5"}}, 1); err != nil {
		t.Error(err)
	}
	if p.CheckArrival(Results{at.String(): {"2:", "1::3,4", "1::5"}}, 1) == nil {
		t.Error("a timer that finds its state expired passes")
	}
}
