package runs

import (
	"fmt"
	"slices"
	"testing"
)

// wideRun returns a run that waits with All for timers, of which the last one is due first.
func wideRun(width int) *lookup {
	r := &run{j: &journal{}}
	for i := range width {
		r.ops = append(r.ops, &Op{entry: r.j.add(&entry{Name: numbered(kindSleep, i+1), Due: int64(width - i)}), isDate: true})
	}
	r.open, r.waits, r.later = slices.Clone(r.ops), r.ops[:1], r.ops[1:]
	return &lookup{run: r}
}

func (l *lookup) end(index int) {
	l.run.ops[index].Done = 1
	l.noteResult(l.run.ops[index].entry)
}

func TestTheStatusOfAWideRunReadsOnlyTheStepsThatItNames(t *testing.T) {
	l := wideRun(1000)
	l.status(0)
	l.end(0)
	l.end(2)
	l.end(500)
	r := l.run
	r.waits, r.later = r.ops[1:2], r.ops[2:]
	for _, o := range r.ops[7:] {
		o.entry = nil // A look at it panics.
	}
	if got := fmt.Sprint(l.status(0).Waits); got != "[sleep #2 sleep #4 sleep #5 sleep #6 sleep #7 and 992 more]" {
		t.Errorf("the run waits for %s", got)
	}
}

func TestATimerIsFoundWithoutAWalkThroughTheOpenSteps(t *testing.T) {
	l := wideRun(1000)
	l.catchUp()
	r := l.run
	r.open = nil
	l.end(999)
	l.end(997)
	if l.earlierDate(2) != nil || l.earlierDate(3) != r.ops[998] {
		t.Error("the first open date is not found")
	}
	for range 2 {
		if !slices.Equal(l.timersUpTo(4), []*Op{r.ops[998], r.ops[996]}) || len(l.timers) != 998 {
			t.Errorf("%d timers of %d are due", len(l.timersUpTo(4)), len(l.timers))
		}
	}
}
