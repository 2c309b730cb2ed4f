package programs

import (
	"strings"
	"testing"
	"time"
)

// Record 1 writes the state, and sets timer 2 for 8 s. The others are records of 4 s and of 12 s, which
// another function passes on. The state expires at 10 s.
func TestTheHistoryShowsWhatHasOvertaken(t *testing.T) {
	at, other := Address{1, "a"}, Address{0, "a"}
	p := &Program{Topics: []Topic{{Reaches: []int{1}}}, Records: []int{1, 3, 5}, Acts: []Act{
		{}, {At: at, Write: true, Token: "t", Timer: 2, Delay: 2}, {At: at, Slot: 2},
		{At: other, Slot: 1, Next: 4}, {At: at, Slot: 1},
		{At: Address{0, "b"}, Slot: 3, Next: 6}, {At: at, Slot: 3, Token: "t"},
	}}
	began := time.Unix(1000, 0)
	h := &History{Began: began, TellsTimes: true, Ended: func(_ *Program, act int) time.Time {
		return began.Add(time.Duration(min(act-1, 1)) * time.Minute)
	}}
	check := func(results string) error {
		return p.CheckHistory(Results{at.String(): strings.Fields(results), other.String(): {"3:"}, "f0/b": {"5:"}}, h)
	}
	for results, fault := range map[string]string{
		"1: 2:1 4:1 6:":  "a timer has overtaken",
		"1: 4:1 6: 2:":   "a later message has overtaken a timer",
		"1: 4:1 6:":      "a later message has cancelled",
		"1: 4: 2: 6:":    "the expiry at 10s has overtaken",
		"1: 4:1 2:1 6:1": "sees a state that has expired",
	} {
		if err := check(results); err == nil || !strings.Contains(err.Error(), fault) {
			t.Errorf("%s gives %v, want %q", results, err, fault)
		}
	}
	if err := check("1: 4:1 2:1 6:"); err != nil {
		t.Error(err)
	}
	h.Outages = []Period{{began.Add(time.Second), began.Add(time.Minute)}}
	if err := check("1: 4:1 6:"); err != nil {
		t.Errorf("the backlog of the workers' outage may overtake a timer: %v", err)
	}
	if check("1: 2:1 4:1 6:") == nil {
		t.Error("a timer of the workers' outage overtakes an earlier message, and passes")
	}
}
