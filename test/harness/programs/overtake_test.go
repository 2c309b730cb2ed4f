package programs

import (
	"maps"
	"slices"
	"testing"
)

// In this program, act 47 is the last of its address, and stems from a message for f0 in slot 17.
func TestAMessageMayComeEarlyOnlyIfItStemsFromALateOne(t *testing.T) {
	const receiver, sender = "f2/1798770572207-a", "f0/1798770572207-a"
	p := New(1798770572207)
	got := maps.Clone(p.Results)
	got[receiver] = slices.Concat([]string{"47:"}, got[receiver][:len(got[receiver])-1])
	if err := p.Compare(got, []Report{{sender, 17}}); err != nil {
		t.Error(err)
	}
	if p.Compare(got, []Report{{sender, 18}}) == nil {
		t.Error("the report of another message excuses the difference")
	}
}
