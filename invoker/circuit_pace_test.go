package invoker

import (
	"testing"
	"time"
)

func TestOneAnswerBringsBackHalfOfThePaceAndEachRelapseHalvesIt(t *testing.T) {
	c := newClock()
	c.SetPace(200)
	for _, want := range []int{100, 50, 25, 12, 6, 3, 2, 2} {
		c.down(t)
		c.pass(time.Second)
		c.answered()
		if !c.Allows(c.now, want-1) || c.Allows(c.now, want) {
			t.Fatalf("%d calls are allowed, want %d", c.allowed, want)
		}
	}
}
