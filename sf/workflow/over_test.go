package workflow_test

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf"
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

func TestARunThatHasGoneOnAfterALimitInThePastStillFits(t *testing.T) {
	// Release 0.9.0 has written this journal.
	const journal = `{"format":2,"run":"67100aee2bda68e6ddf6e85f","began":1799184478683,"asked":"610f4fd3642200a2","start":{"type":"story/Start","value":{"text":""}},` +
		`"steps":[{"name":"timeout","input":"60eef96f95c89c8ac8762725","due":1},{"name":"sleep","input":"85510f1bf4502488baee3dfe","due":1799188078683,"n":1}]}`
	export := fmt.Sprintf(`{"function":"story/flow","id":"a","state":"journal","type":"statefun.workflow/Journal","bytes":"%s"}`,
		base64.StdEncoding.EncodeToString([]byte(journal)))
	app := checkedApp[storyNote](func(ctx *workflow.Context) error {
		past, stop := ctx.WithDeadline(time.Unix(0, 0))
		defer stop()
		return past.Sleep(time.Hour)
	})
	expectCheck(t, app, exportHead+export+"\n", `"runs":1,"misfits":0`)
}

func TestWhatWasInTimeCountsUnderALimitThatIsSetLate(t *testing.T) {
	for _, order := range []sf.BacklogOrder{sf.ByArrival, sf.ByTime} {
		for at, want := range map[time.Duration]error{time.Minute: nil, 15 * time.Minute: workflow.ErrTimeout} {
			code := func(f *Flow, ctx *workflow.Context) (string, error) {
				deadline, future := ctx.Now().Add(10*time.Minute), ctx.After(at)
				if err := ctx.Sleep(20 * time.Minute); err != nil {
					return "", err
				}
				past, stop := ctx.WithDeadline(deadline)
				defer stop()
				_, ofSelect := workflow.Select(past, future)
				_, ofSignal := f.Note.Receive(past)
				return fmt.Sprint(ofSelect, ofSignal), nil
			}
			flow := Flow{Code: code, Work: workflow.Do((&lab{}).work), Export: workflow.Do((&lab{}).work)}
			l := &lab{t: t, Kit: sftest.New(t, sf.New("lab", sf.Options{BacklogOrder: order}, workflow.Func("part", Part{Work: flow.Work}),
				workflow.Func("flow", flow, sf.In[Go]{Topic: "starts"}, sf.In[Note]{Topic: "notes"}, workflow.DropUntaken())))}
			l.start()
			l.Advance(at)
			l.Produce("notes", "a", Note{"yes"})
			l.Advance(time.Hour)
			l.expectResult(fmt.Sprint(want, want))
		}
	}
}

func TestASignalThatWasInTimeCountsAfterItsLimitHasEnded(t *testing.T) {
	for at, want := range map[time.Duration]string{time.Minute: "1 <nil> yes", 3 * time.Minute: fmt.Sprint(-1, workflow.ErrTimeout, " ")} {
		for _, isBegun := range []bool{false, true} {
			l := newLab(t, func(f *Flow, ctx *workflow.Context) (string, error) {
				inTime, stop := ctx.WithTimeout(2 * time.Minute)
				defer stop()
				late, next := ctx.After(150*time.Second), (*workflow.Future[Note])(nil)
				if isBegun {
					next = f.Note.Next(inTime)
				}
				if err := f.do(ctx, "mail", ""); err != nil {
					return "", err
				}
				if !isBegun {
					next = f.Note.Next(inTime)
				}
				first, err := workflow.Select(inTime, late, next)
				note, _ := next.Get(inTime)
				if _, err := f.Note.Receive(inTime); !errors.Is(err, workflow.ErrTimeout) {
					return "", fmt.Errorf("the late signal gives %v", err)
				}
				_, failure := f.Note.Receive(ctx) // A replay must not take its entry for that of a signal in time.
				return fmt.Sprint(first, err, " ", note.Text), cmp.Or(failure, ctx.Sleep(time.Minute))
			})
			release := l.Hold("work")
			l.start()
			l.Advance(at)
			l.Produce("notes", "a", Note{"yes"})
			l.Advance(5 * time.Minute)
			l.Produce("notes", "a", Note{"late"})
			release()
			l.Advance(time.Hour)
			l.expectResult(want)
		}
	}
}

func TestARetryAfterALimitInThePastRepeatsNoEarlierStep(t *testing.T) {
	l := newLab(t, func(f *Flow, ctx *workflow.Context) (string, error) {
		if err := f.do(ctx, "charge", ""); err != nil {
			return "", err
		}
		past, stop := ctx.WithDeadline(ctx.Now().Add(-time.Hour))
		defer stop()
		return f.Work.Run(past, "ship")
	})
	l.start()
	l.expect("failed", "charge")
	l.retry(sftest.RetryOptions{})
	l.expect("failed", "charge")
}
