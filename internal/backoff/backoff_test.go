package backoff

import (
	"context"
	"math"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"
)

func TestPausesDoubleFromTheFirstToTheLongest(t *testing.T) {
	const first, longest = 3 * time.Second, 20 * time.Second
	var pause time.Duration
	for i, want := range []time.Duration{first, 6 * time.Second, 12 * time.Second, longest, longest} {
		pause = Next(pause, first, longest)
		if after := After(i+1, first, longest); pause != want || after != want {
			t.Errorf("failure %d: Next gives %v and After %v, want %v", i+1, pause, after, want)
		}
	}
	for failures, want := range map[int]time.Duration{-1: first, 0: first, 35: longest, 64: longest, 65: longest, math.MaxInt: longest} {
		if got := After(failures, first, longest); got != want {
			t.Errorf("after %d failures: %v, want %v", failures, got, want)
		}
	}
	if next, after := Next(0, longest, first), After(1, longest, first); next != first || after != first {
		t.Errorf("a first pause above the longest: Next gives %v and After %v, want %v", next, after, first)
	}
}

func TestJitterFillsItsRangeAndStaysInIt(t *testing.T) {
	source := rand.New(rand.NewPCG(1, 2))
	shortest, longest := time.Hour, time.Duration(0)
	for range 1000 {
		pause := JitterFrom(source, time.Second, 0.75, 1.25)
		shortest, longest = min(shortest, pause), max(longest, pause)
		if asked := Jitter(time.Second, 1, 1.25); asked < time.Second || asked >= 1250*time.Millisecond {
			t.Fatalf("a second, and up to a quarter more: %v", asked)
		}
	}
	if shortest.Truncate(10*time.Millisecond) != 750*time.Millisecond || longest.Truncate(10*time.Millisecond) != 1240*time.Millisecond {
		t.Errorf("pauses from %v to %v, want from 750ms to 1.25s", shortest, longest)
	}
	if got := Jitter(0, 0.5, 1.5); got != 0 {
		t.Errorf("no pause became %v", got)
	}
}

func TestComputingAPauseAllocatesNothing(t *testing.T) {
	if n := testing.AllocsPerRun(100, func() { Jitter(Next(After(3, time.Second, time.Minute), time.Second, time.Minute), 0.5, 1.5) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestSleepEndsWithThePauseOrTheContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		began := time.Now()
		if !Sleep(ctx, 2*time.Second) || time.Since(began) != 2*time.Second {
			t.Errorf("the first pause did not end well after 2s: %v", time.Since(began))
		}
		if Sleep(ctx, 2*time.Second) || time.Since(began) != 3*time.Second {
			t.Errorf("the second pause did not end with the context after 3s: %v", time.Since(began))
		}
	})
}

func TestRetryAfterIsANumberATimestampOrADate(t *testing.T) {
	now := time.Date(2026, 12, 18, 12, 0, 0, 0, time.UTC) // 1797595200
	for value, want := range map[string]time.Duration{
		"0": 0, "7": 7 * time.Second, "1.5": 1500 * time.Millisecond, "7, 9": 7 * time.Second, "3600": time.Minute, "99999999999999999999999999": time.Minute,
		"1797595209": 9 * time.Second, "1797595209500": 9500 * time.Millisecond, "1797595100": 0,
		"Fri, 18 Dec 2026 12:00:09 GMT": 9 * time.Second, "Friday, 18-Dec-26 12:00:09 GMT": 9 * time.Second, "Fri Dec 18 12:00:09 2026": 9 * time.Second,
		"Fri, 18 Dec 2026 13:00:09 +0100": 9 * time.Second, "2026-12-18T12:00:09Z": 9 * time.Second,
		"Fri, 18 Dec 2026 11:00:00 GMT": 0, "Fri, 18 Dec 2099 12:00:00 GMT": time.Minute,
	} {
		if got, ok := ParseRetryAfter(value, time.Second, now, time.Minute); got != want || !ok {
			t.Errorf("%q: %v, %v; want %v", value, got, ok, want)
		}
	}
	for _, value := range []string{"", "soon", "-5", "1e3", "NaN", "1.", ","} {
		if got, ok := ParseRetryAfter(value, time.Second, now, time.Minute); got != 0 || ok {
			t.Errorf("%q is accepted as %v", value, got)
		}
	}
	if got, _ := ParseRetryAfter("250", time.Millisecond, now, time.Minute); got != 250*time.Millisecond {
		t.Errorf("250 milliseconds: %v", got)
	}
}
