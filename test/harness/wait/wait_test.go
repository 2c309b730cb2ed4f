package wait

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestAWaitLastsWhileThereIsProgressAndAMinuteLonger(t *testing.T) {
	for name, c := range map[string]struct {
		progressUntil, doneAt, want time.Duration
		done                        bool
	}{
		"slow work gets done":  {progressUntil: time.Hour, doneAt: time.Hour, want: time.Hour, done: true},
		"work comes to a halt": {progressUntil: 5 * time.Minute, doneAt: time.Hour, want: 5*time.Minute + Patience},
		"nothing happens":      {doneAt: time.Hour, want: Patience},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				_, done := Poll(t.Context(), func() (time.Duration, bool) {
					return min(time.Since(began), c.progressUntil).Truncate(30 * time.Second), time.Since(began) >= c.doneAt
				})
				if took := time.Since(began).Truncate(time.Second); done != c.done || took != c.want {
					t.Errorf("done is %v after %v, want %v after %v", done, took, c.done, c.want)
				}
			})
		})
	}
}

func TestAWaitEndsWithItsContextAlthoughThereIsProgress(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	looks := 0
	last, done := Poll(ctx, func() (int, bool) {
		if looks++; looks == 3 {
			cancel()
		}
		return looks, false
	})
	if done || last != 4 {
		t.Errorf("done is %v after %d looks, want one more look after the third", done, last)
	}
}

func TestEveryPollsAtItsIntervalUntilItsTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		if !Every(3*time.Second, time.Minute, func() bool { return time.Since(began) >= 10*time.Second }) || time.Since(began) != 12*time.Second {
			t.Errorf("the wait ended after %v, want success after 12s", time.Since(began))
		}
		began = time.Now()
		if Every(3*time.Second, 10*time.Second, func() bool { return false }) || time.Since(began) != 12*time.Second {
			t.Errorf("the wait ended after %v, want failure after 12s", time.Since(began))
		}
	})
}

func TestOnChangeEndsAtTheChangeOrAfterPatience(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if !OnChange(func() (bool, <-chan struct{}) { return ctx.Err() != nil, ctx.Done() }) || time.Since(began) != time.Second {
			t.Errorf("the wait ended after %v, want success after 1s", time.Since(began))
		}
		began = time.Now()
		if OnChange(func() (bool, <-chan struct{}) { return false, nil }) || time.Since(began) != Patience {
			t.Errorf("the wait ended after %v, want failure after %v", time.Since(began), Patience)
		}
	})
}
