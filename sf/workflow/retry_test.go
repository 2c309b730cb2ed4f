package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf/sftest"
	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
)

func TestARetryKeepsKeysAndTheResultsOfOtherSteps(t *testing.T) {
	l := newLab(t, func(f *Flow, ctx *workflow.Context) (string, error) {
		all, err := workflow.All(ctx, f.Work.Start(ctx, "charge"), f.Work.Start(ctx, "mail"))
		return fmt.Sprint(all), err
	})
	l.down["charge"] = errDeclined
	l.start()
	clear(l.down)
	l.retry(sftest.RetryOptions{})
	l.expect("done", "charge,mail,charge")
	l.expectKeys(map[string]int{"charge": 1})
	expectError(t, l.Retry("flow", "a"), "no failed run is kept")
}

func TestARunThatHasUndoneIsRestartedAndNotRetried(t *testing.T) {
	l := newLab(t, saga)
	l.start()
	l.Advance(time.Hour)
	for _, options := range []sftest.RetryOptions{{}, {Force: true, From: "run work", AcceptKeyChange: true}} {
		expectError(t, l.RetryWith("flow", "a", options), "use workflows restart")
	}
	l.Produce("notes", "a", Note{"late"})
	equal(t, l.Restart("flow", "a"), nil)
	l.expect("done", "charge,refund,charge")
	l.expectKeys(map[string]int{"charge": 2})
	l.expectResult("late")
	expectError(t, l.Restart("flow", "a"), "no failed run is kept")
}

func TestAFailedCompensationIsRetriedWithItsCancelBeforeARestart(t *testing.T) {
	l := newLab(t, func(f *Flow, ctx *workflow.Context) (string, error) {
		ctx.Undo(nil, func(ctx *workflow.Context) error { return f.do(ctx, "apologize", "") })
		return saga(f, ctx)
	})
	l.down["refund"] = errDeclined
	l.start()
	l.Cancel("flow", "a")
	clear(l.down)
	expectError(t, l.Restart("flow", "a"), "a Cancel has come")
	l.retry(sftest.RetryOptions{Force: true})
	l.expect("cancelled", "charge,refund,apologize,refund,apologize")
	l.expectKeys(map[string]int{"refund": 1, "apologize": 1})
}

func TestAFailedCompensationWithAnotherValueGetsAnotherKeyIfThatIsAccepted(t *testing.T) {
	undoing := func(refund string) script {
		return func(f *Flow, ctx *workflow.Context) (string, error) { return "", f.do(ctx, "charge", refund) }
	}
	l := newLab(t, undoing("refund 5"))
	l.down["charge"], l.down["refund 5"] = errDeclined, errDeclined
	l.start()
	l.Deploy(l.app(undoing("refund 4")))
	expectError(t, l.Retry("flow", "a"), "AcceptKeyChange")
	l.retry(sftest.RetryOptions{AcceptKeyChange: true})
	l.expect("failed", "charge,refund 5,refund 4")
}

func TestNoStepBeginsUnderALimitOfZero(t *testing.T) {
	l := newLab(t, func(f *Flow, ctx *workflow.Context) (string, error) {
		if err := ctx.Sleep(time.Minute); err != nil {
			return "", err
		}
		over, stop := ctx.WithTimeout(0)
		defer stop()
		err := f.do(over, "charge", "")
		note, _ := f.Note.Receive(over) // A signal that has come still counts.
		return fmt.Sprint(err, note.Text), nil
	})
	l.start()
	l.Produce("notes", "a", Note{"early"})
	l.Advance(time.Minute)
	l.expect("done", "")
	l.expectResult(fmt.Sprint(workflow.ErrTimeout, "early"))
}

func TestNoRetryFromTheFirstEffectOfACompensationForgetsTheRefund(t *testing.T) {
	for _, from := range []string{"publish log a", "sleep"} {
		l := newLab(t, func(f *Flow, ctx *workflow.Context) (string, error) {
			_ = f.do(ctx, "charge", "refund")
			ctx.Undo(nil, func(ctx *workflow.Context) error {
				return errors.Join(f.Log.Publish(ctx, "sorry"), ctx.Sleep(time.Minute))
			})
			n, err := f.Note.Receive(ctx)
			return n.Text, err
		})
		l.start()
		l.Cancel("flow", "a")
		l.Advance(time.Minute)
		l.expect("cancelled", "charge,refund")
		expectError(t, l.RetryWith("flow", "a", sftest.RetryOptions{From: from, AcceptKeyChange: true}), "use workflows restart")
	}
}

func TestAParentTakesTheResultOfItsChildThatWasRestarted(t *testing.T) {
	l := newLab(t, func(f *Flow, ctx *workflow.Context) (string, error) { return f.Part.Run(ctx, "1", Go{"room"}) })
	l.down["room"] = errDeclined
	l.start()
	equal(t, l.Restart("flow", "a"), nil)
	clear(l.down)
	equal(t, l.Restart("part", "1"), nil)
	l.Advance(time.Hour)
	l.retry(sftest.RetryOptions{})
	l.expect("done", "room,undo room,room,undo room,room")
}

func TestARestartWaitsForAFailedCompensation(t *testing.T) {
	l := newLab(t, saga)
	l.down["refund"] = errDeclined
	l.start()
	l.Advance(time.Hour)
	expectError(t, l.Restart("flow", "a"), "has not succeeded")
}

func TestARestartDoesNotPassByTheFailedCompensationOfAChild(t *testing.T) {
	l := newLab(t, func(f *Flow, ctx *workflow.Context) (string, error) { return f.Part.Run(ctx, "1", Go{"room"}) })
	l.down["room"], l.down["undo room"] = errDeclined, errDeclined
	l.start()
	clear(l.down)
	equal(t, l.Restart("flow", "a"), nil)
	l.expect("failed", "room,undo room")
}

func TestARestartRunsAChildAgainOnce(t *testing.T) {
	l := newLab(t, func(f *Flow, ctx *workflow.Context) (string, error) {
		for range 2 {
			if _, err := f.Part.Run(ctx, "1", Go{"room"}); err != nil {
				return "", err
			}
		}
		return "", f.do(ctx, "ship", "")
	})
	l.down["ship"] = errDeclined
	l.start()
	l.Advance(time.Hour)
	clear(l.down)
	equal(t, l.Restart("flow", "a"), nil)
	l.Advance(time.Hour)
	l.expect("done", "room,ship,room,ship")
	l.expectKeys(map[string]int{"room": 2, "ship": 2})
}

func TestAStepBehindAFailureThatIsAwaitedLateIsNoCompensation(t *testing.T) {
	l := newLab(t, func(f *Flow, ctx *workflow.Context) (string, error) {
		booking := f.Work.Start(ctx, "book")
		if _, err := sequence("pack", "charge")(f, ctx); err != nil {
			return "", err
		}
		return booking.Get(ctx)
	})
	l.down["book"] = errDeclined
	l.start()
	clear(l.down)
	l.retry(sftest.RetryOptions{})
	l.expectResult("book")
	l.expectKeys(map[string]int{"book": 1, "pack": 1, "charge": 1})
}

func sequence(values ...string) script {
	return func(f *Flow, ctx *workflow.Context) (_ string, err error) {
		for i := 0; i < len(values) && err == nil; i++ {
			err = f.do(ctx, values[i], "")
		}
		return "", err
	}
}

func TestAFixThatMovesTheFailedStepLeavesItItsKey(t *testing.T) {
	l := newLab(t, sequence("first", "charge"))
	l.down["charge"] = errDeclined
	l.start()
	clear(l.down)
	l.Deploy(l.app(sequence("first", "postage", "charge")))
	expectError(t, l.Retry("flow", "a"), `"run work #2"`, "AcceptKeyChange")
	l.retry(sftest.RetryOptions{AcceptKeyChange: true})
	l.expect("done", "first,charge,postage,charge")
	l.expectKeys(map[string]int{"charge": 1, "postage": 1})
}

func TestAStepOnAnotherWayGetsNoKeyOfTheStepThatHadItsPlace(t *testing.T) {
	l, way := newLab(t, func(f *Flow, ctx *workflow.Context) (string, error) {
		way, _ := f.Export.Run(ctx, "which way")
		return sequence(strings.Fields(way)...)(f, ctx)
	}), ""
	l.MockStep("export", func(context.Context, string) (string, error) { return way, nil })
	l.down["end"], way = errDeclined, "a b end"
	l.start()
	for _, way = range []string{"c a end", "b c d a end"} {
		expectError(t, l.RetryWith("flow", "a", sftest.RetryOptions{From: "run export"}), "AcceptKeyChange")
		l.retry(sftest.RetryOptions{From: "run export", AcceptKeyChange: true})
	}
	l.expect("failed", "a,b,end,c,a,end,b,c,d,a,end")
	l.expectKeys(map[string]int{"a": 1, "b": 1, "c": 1, "d": 1, "end": 1})
}

func TestAFailedChildGoesOnWithItsRetriedParent(t *testing.T) {
	l := newLab(t, func(f *Flow, ctx *workflow.Context) (string, error) { return f.Part.Run(ctx, "1", Go{"room"}) })
	l.down["room"], l.down["undo room"] = errDeclined, errDeclined
	l.start()
	clear(l.down)
	l.retry(sftest.RetryOptions{})
	l.expect("failed", "room,undo room,undo room") // The child has gone on from its failed compensation.
	l.expectKeys(map[string]int{"undo room": 1})
}

func TestALongRunHasPagesAndIsRetriedFromThem(t *testing.T) {
	code := func(f *Flow, ctx *workflow.Context) (string, error) {
		for i := range 20 {
			if err := errors.Join(f.do(ctx, fmt.Sprint(i, strings.Repeat("x", 15<<10)), ""), ctx.Sleep(time.Minute)); err != nil {
				return "", err
			}
		}
		return f.Work.Run(ctx, "last")
	}
	l := newLab(t, code)
	l.down["last"] = errDeclined
	l.start()
	for range 4 {
		l.Deploy(l.app(code)) // The new process has no cache.
		l.Advance(5 * time.Minute)
	}
	clear(l.down)
	l.retry(sftest.RetryOptions{})
	l.expectResult("last")
	equal(t, len(l.did), 22)
}

// randomCode takes up to 20 random steps, each with a value of its own.
func randomCode(seed uint64) script {
	return func(f *Flow, ctx *workflow.Context) (string, error) {
		r := rand.New(rand.NewPCG(seed, 1))
		var futures []*workflow.Future[string]
		for i := range r.IntN(20) {
			what, minutes, isFatal := strconv.Itoa(i), time.Duration(r.IntN(90))*time.Minute, r.IntN(2) == 0
			var err error
			switch r.IntN(8) {
			case 0:
				err = f.do(ctx, what, "undo "+what)
			case 1:
				futures = append(futures, f.Work.Start(ctx, what))
			case 2:
				_, err = workflow.All(ctx, futures...)
			case 3:
				short, stop := ctx.WithTimeout(minutes / 100)
				err = f.do(short, what, "")
				stop()
			case 4:
				short, stop := ctx.WithDeadline(ctx.Now().Add(minutes))
				_, err = f.Note.Receive(short)
				stop()
			case 5:
				work, late, note := f.Work.Start(ctx, what), ctx.After(minutes), f.Note.Next(ctx)
				if first, failure := workflow.Select(ctx, work, late, note); first == 2 && failure == nil {
					_, err = note.Get(ctx)
				} else {
					err = failure
				}
			case 6:
				futures = append(futures, f.Part.Start(ctx, what, Go{"child " + what}))
			case 7:
				err = errors.Join(f.do(ctx.WithoutCancel(), what, ""), f.Log.Publish(ctx, what))
			}
			if err != nil && (isFatal || errors.Is(err, workflow.ErrCancelled)) {
				return "", errors.Join(err, f.do(ctx.WithoutCancel(), "undo by hand "+what, ""))
			}
		}
		_, _ = workflow.All(ctx, futures...) // The failure of a step that is never awaited would fail the call.
		return "done", nil
	}
}

// The lab fails the test if a call fails, or if a key names two requests.
func TestRandomRunsEndAndEachStepKeepsItsKey(t *testing.T) {
	for seed := range uint64(randomRuns) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			l := newLab(t, randomCode(seed), sftest.Seed(seed))
			disturb(l, seed)
			for hours := 0; l.Status("flow", "a").State == "running"; hours++ {
				if hours == 100 {
					t.Fatalf("it does not end: %+v", l.Status("flow", "a"))
				}
				l.Advance(time.Hour)
			}
			for what, keys := range l.keys {
				if _, err := strconv.Atoi(what); err == nil && len(keys) > 1 {
					t.Errorf("%q has %d keys", what, len(keys))
				}
			}
		})
	}
}

const randomRuns = 10

func disturb(l *lab, seed uint64) {
	r, release := rand.New(rand.NewPCG(seed, 2)), func() {}
	for i := range 20 {
		l.down[strconv.Itoa(i)] = []error{errDeclined, errDown, nil, nil, nil, nil}[r.IntN(6)]
	}
	l.start()
	for range 40 {
		switch r.IntN(16) {
		case 0:
			l.Cancel("flow", "a")
		case 1:
			release()
			release = l.Hold("work")
		case 2, 3:
			release()
		case 4:
			l.Send("flow", "a", lost{"*"})
		case 5, 6, 7:
			delete(l.down, strconv.Itoa(r.IntN(20)))
			from := []string{"", "", "run work", "run work #2"}[r.IntN(4)]
			switch err := fmt.Sprint(l.RetryWith("flow", "a", sftest.RetryOptions{Force: true, From: from, AcceptKeyChange: true})); {
			case strings.Contains(err, "the code"):
				l.t.Fatal(err)
			case strings.Contains(err, "use workflows restart"):
				release()
				// The lab then fails the test if one of these keys comes again.
				l.keys = map[string][]string{"an earlier run": slices.Concat(slices.Collect(maps.Values(l.keys))...)}
				l.Send("flow", "a", workflow.Restart{Force: true})
			}
		case 8, 9:
			l.Produce("notes", "a", Note{})
		default:
			l.Advance(time.Duration(r.IntN(1<<r.IntN(13))) * time.Second)
		}
	}
	release()
}
