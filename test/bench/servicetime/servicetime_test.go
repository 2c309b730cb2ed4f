package servicetime

import (
	"testing"
	"time"
)

func TestTheWaitGoesByTheNumberOfTheInput(t *testing.T) {
	p, err := Parse(Profile{Wait: 1, Slow: 200, SlowEvery: 10, Then: 2.5, ThenFrom: 100}.String())
	if err != nil {
		t.Fatal(err)
	}
	for seq, want := range map[uint64]time.Duration{
		1: time.Millisecond, 10: 200 * time.Millisecond, 99: time.Millisecond, 100: 2500 * time.Microsecond,
	} {
		if got := p.WaitOf(seq); got != want {
			t.Errorf("input %d waits %v, want %v", seq, got, want)
		}
	}
	if _, err := Parse("{"); err == nil {
		t.Error("half a text was read")
	}
}
