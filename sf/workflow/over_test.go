package workflow_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf/sftest"
	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
)

func TestSelectNamesNoFutureThatHasNotBegun(t *testing.T) {
	for _, isOuter := range []bool{false, true} {
		l := newLab(t, func(f *Flow, ctx *workflow.Context) (string, error) {
			inTime, stop := ctx.WithTimeout(time.Minute)
			defer stop()
			if err := f.do(ctx, "mail", ""); err != nil {
				return "", err
			}
			first, err := workflow.Select(map[bool]*workflow.Context{false: inTime, true: ctx}[isOuter], f.Note.Next(inTime))
			return fmt.Sprint(first, err), nil
		})
		release := l.Hold("work")
		l.start()
		l.Advance(2 * time.Minute)
		release()
		l.expectResult(fmt.Sprint(-1, workflow.ErrTimeout))
	}
}

func TestSelectGivesWhatItWouldHaveGivenIfItHadWaitedAllAlong(t *testing.T) {
	for ready, want := range map[time.Duration]string{time.Minute: fmt.Sprint(0, nil), 3 * time.Minute: fmt.Sprint(-1, workflow.ErrTimeout)} {
		l := newLab(t, func(_ *Flow, ctx *workflow.Context) (string, error) {
			inTime, stop := ctx.WithTimeout(2 * time.Minute)
			defer stop()
			future := ctx.After(ready)
			if err := ctx.Sleep(time.Hour); err != nil {
				return "", err
			}
			return fmt.Sprint(workflow.Select(inTime, future)), nil
		})
		l.start()
		l.Advance(time.Hour)
		l.expectResult(want)
	}
}

func TestNothingBeginsAfterALimitInThePast(t *testing.T) {
	for name, limit := range map[string]func(*workflow.Context) (*workflow.Context, func()){
		"date": func(ctx *workflow.Context) (*workflow.Context, func()) {
			return ctx.WithDeadline(ctx.Now().Add(-time.Hour))
		},
		"delay": func(ctx *workflow.Context) (*workflow.Context, func()) { return ctx.WithTimeout(-time.Hour) },
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t, func(f *Flow, ctx *workflow.Context) (string, error) {
				past, stop := limit(ctx)
				defer stop()
				errs := fmt.Sprint(past.Err(), f.Log.Publish(past, "accepted"))
				inTime, stopLater := ctx.WithTimeout(time.Hour) // A replay must not take its entry for that of the first limit.
				defer stopLater()
				return errs, inTime.Sleep(time.Minute)
			})
			l.start()
			l.Advance(time.Minute)
			l.expectResult(fmt.Sprint(workflow.ErrTimeout, workflow.ErrTimeout))
			equal(t, len(sftest.Published[string](l.Kit, "log")), 0)
		})
	}
}
