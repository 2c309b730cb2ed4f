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
