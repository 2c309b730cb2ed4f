package health

import (
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

var cart = protocol.TypeName{Namespace: "shop", Name: "cart"}

func TestSkippedMessagesAreAHindranceUntilACallTakesEffect(t *testing.T) {
	t.Parallel()
	p, now := Progress{}, time.Unix(1_000_000, 0)
	expect := func(after time.Duration, want int) {
		t.Helper()
		if list := p.Hindrances(now.Add(after)); len(list) != want {
			t.Errorf("%+v, want %d hindrances", list, want)
		}
	}
	p.Skipped(cart, SkipsInARow-1, now)
	expect(control.LongWait, 0)
	p.Skipped(cart, 1, now)
	expect(control.LongWait-1, 0)
	expect(control.LongWait, 1)
	expect(ReportSkipsFor, 0)
	p.Answered(cart, time.Millisecond, now)
	expect(control.LongWait, 0)
}

func TestASlowFunctionMayBeSilentForLonger(t *testing.T) {
	t.Parallel()
	for took, patience := range map[time.Duration]time.Duration{time.Millisecond: control.LongWait, time.Minute: 2 * time.Minute} {
		p, now := Progress{}, time.Unix(1_000_000, 0)
		p.Answered(cart, took, now)
		if p.IsSilent(cart, now, now.Add(patience-1)) || !p.IsSilent(cart, now, now.Add(patience)) {
			t.Errorf("after a call of %v, the function is not silent from %v on", took, patience)
		}
	}
}
