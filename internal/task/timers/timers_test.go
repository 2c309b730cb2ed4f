package timers

import (
	"errors"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/windowtimer"
)

func TestAnEarlierMessageCancelsAParkedTimer(t *testing.T) {
	w := newWorld()
	w.unfinished, w.progress.Settled = 2, 15
	w.set(self, 10, "deadline")
	w.set(self, 12, "") // It cannot be cancelled, but must not overtake.
	w.commit()
	w.fires(t)
	w.Rewind()
	w.fires(t)
	equal(t, "early turns", w.hurried, 1)
	equal(t, "the earliest time", w.EarliestParked(self), 15)
	equal(t, "the oldest date", must(w.OldestDue(w.now)), 10)
	equal(t, "the lane has fired up to", w.FiredUpTo(0), math.MaxInt64)
	equal(t, "a timer is ahead", w.IsAhead(self, 0, w.now), true)
	w.Cancel(self.ID, "deadline")
	w.finish(0)
	w.fires(t, 12)
	at, _ := w.TimeWhenParked(&protocol.Envelope{Target: self, Time: 12})
	equal(t, "the time of the message", at, 15)
	w.commit()
	equal(t, "anything is left", len(w.store.Rows) > 0 || w.CountsMessages() || w.IsAhead(self, 0, w.now), false)
}

func TestTimersBeyondTheLimitOfParkedOnesStayHeld(t *testing.T) {
	w := newWorld()
	w.unfinished, w.limits.Parked = 1, 2
	w.set(self, 1, "1")
	w.set(self, 2, "2")
	w.fires(t)
	w.set(self, 3, "3")
	w.fires(t)
	equal(t, "a timer is held", w.Holds(), true)
	equal(t, "timers that are parked", len(w.byCount.listOf), 2)
	w.finish(0)
	w.fires(t, 1, 2, 3)
}

func TestLateTimersThatMayForgetFireApartUnlessTheyAreMany(t *testing.T) {
	w := newWorld()
	w.rules.Forgetting = true
	for i := range int64(mostApart + 2) {
		w.set(self, 300*(i+1), "")
	}
	for _, want := range [][]int64{{300}, {600, 900, 1200}, {1500}, {1800}} {
		w.fires(t, want...)
		w.finish(600)
	}
}

func TestOnlyATickPassesAHorizonFromBeforeItWasSet(t *testing.T) {
	w := newWorld()
	w.gate[0] = Horizon{Millis: 100, Seq: w.rows.Seq()}
	w.MarkTick(w.set(self, 10, ""))
	w.set(self, 20, "")
	w.MarkTick(w.set(self, 200, ""))
	equal(t, "the lane has fired up to", w.FiredUpTo(0), 10)
	w.fires(t, 10)
	equal(t, "the lane has fired up to", w.FiredUpTo(0), 20)
	w.gate[0] = Open(w.now)
	w.fires(t, 20, 200)
	equal(t, "ticks that are left", len(w.ticks), 0)
}

func TestTimersThatWaitForACycleTakeHalfOfTheRoom(t *testing.T) {
	w := newWorld()
	w.rules.ByTime, w.limits.Parked, w.progress.Returned, w.gate[0] = true, 4, 0, Horizon{}
	for _, date := range []int64{40, 30, 20, 10} {
		w.set(self, date, fmt.Sprint(date))
	}
	w.commit()
	w.fires(t)
	w.gate[0] = Open(w.now)
	w.fires(t)
	equal(t, "parked timers", len(w.ParkedAt(self)), 2)
	equal(t, "the oldest date", must(w.OldestDue(w.now)), 10)
	w.progress.Returned = 40
	w.fires(t)
	equal(t, "parked timers", len(w.ParkedAt(self)), 4)
	equal(t, "a timer is held", w.Holds(), false)
	w.Cancel(self.ID, "10")
	equal(t, "wake-ups", w.woken, 1)
	equal(t, "timers that are left", w.Unpark(w.ParkedAt(self)[0]), 3)
	equal(t, "the earliest time", w.EarliestParked(self), 20)
}

func TestMessagesAreRestoredInTheirOrderWithTheirTimes(t *testing.T) {
	w := newWorld()
	w.set(self, 10, "")
	w.PutMessage(newMessage(self, &self, "first"), 700)
	w.PutMessage(newMessage(self, &self, "second"), 500)
	w.commit()
	var times []int64
	w.VisitStored(0, func(m *Timer) error {
		times = append(times, m.MessageTime())
		w.DeleteMessage(m)
		return nil
	})
	w.commit()
	equal(t, "times", fmt.Sprint(times), "[700 500]")
	equal(t, "rows that are left", len(w.store.Rows), 1)
}

func TestATokenIsInUseUntilItsTimerIsCancelledOrDue(t *testing.T) {
	w := newWorld()
	w.gate[0] = Horizon{}
	w.set(self, 10, "t")
	set, cancel, forget := Delayed{Token: "t", To: self}, Delayed{Token: "t", Cancel: true}, Delayed{Forget: true}
	for i, answer := range [][]Delayed{{set}, {cancel, set, set}, {cancel, set}, {forget, set}, {cancel, set, forget, set}} {
		equal(t, fmt.Sprint("answer ", i, " is refused"), w.CheckTokens(self, answer) != nil, i < 2)
	}
	w.fires(t)
	equal(t, "the token of a held timer", w.CheckTokens(self, []Delayed{set}), nil)
	w.set(self, 20_000, "t")
	w.gate[0] = Open(w.now)
	w.fires(t, 10)
	e, _, err := w.Find(self.ID, "t")
	equal(t, "the timer with the token", textOf(must(e, err).Invocation), "f/a>20000")
}

func TestOwnTimersAreFoundWithEitherIndex(t *testing.T) {
	for _, indexed := range []int{1, 100} {
		w := newWorld()
		w.limits.Indexed = indexed
		w.set(self, 10, "t")
		w.set(address("g/a"), 20, "")
		w.PutMessage(newMessage(self, &self, "no timer"), 5)
		w.commit()
		w.set(self, 30, "")
		own := must(w.OwnOf(self))
		equal(t, "own timers", len(own), 2)
		w.CancelAll(own)
		fn, _, err := w.Upcoming(w.now)
		equal(t, "the next function", must(fn, err).Name, "g")
		w.Rewind()
		w.fires(t, messageDate, 20)
		w.finish(0)
		w.commit()
		equal(t, "what is left in the store and the index", len(w.store.Rows)+len(w.sent.refs)+len(w.sent.senders), 0)
	}
}

func TestTheOldestDueTimerIsNeitherCancelledNorFired(t *testing.T) {
	w := newWorld()
	for _, at := range []int64{10, 20, 30, 200} {
		w.set(self, at, fmt.Sprint(at))
	}
	w.commit()
	w.Cancel(self.ID, "10")
	for _, step := range [][2]int64{{0, 20}, {25, 30}, {100, 0}} {
		w.gate[0] = Open(step[0])
		must(w.TakeDue(100, 10))
		equal(t, fmt.Sprint("the oldest date at the horizon ", step[0]), must(w.OldestDue(100)), step[1])
	}
}

func TestAFailureOfTheStoreIsReported(t *testing.T) {
	w := newWorld()
	w.set(self, 10, "t")
	w.commit()
	w.store.Err = errors.New("the disk is away")
	of := func(_ any, err error) error { return err }
	for i, err := range []error{
		of(w.TakeDue(w.now, 1)), of(w.OwnOf(self)), of(w.OldestDue(w.now)), w.CheckTokens(self, []Delayed{{Token: "t"}}), w.Cancel(self.ID, "t"), w.Rewind(),
	} {
		equal(t, fmt.Sprint("step ", i, " fails"), errors.Is(err, w.store.Err), true)
	}
}

func TestOnlyTheLateTimerOfAWindowWaitsBesideTheBacklogOfItsAddress(t *testing.T) {
	for name, c := range map[string]struct {
		typename string
		change   func(*world, Ref)
		parked   bool
	}{
		"a backlog":     {windowtimer.Timer, func(*world, Ref) {}, true},
		"no window":     {"t/text", func(*world, Ref) {}, false},
		"a short queue": {windowtimer.Timer, func(w *world, _ Ref) { w.unfinished-- }, false},
		"on time":       {windowtimer.Timer, func(w *world, ref Ref) { w.now = ref.FireAt }, false},
		"a tick":        {windowtimer.Timer, (*world).MarkTick, false},
		"by the clock":  {windowtimer.Timer, func(w *world, _ Ref) { w.rules = Rules{} }, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld()
			w.unfinished, w.limits.Backlog = 8, 8
			invocation := protocol.AppendInvocation(nil, &self, protocol.AppendTypedValue(nil, c.typename, []byte("10")))
			envelope := protocol.AppendEnvelope(nil, protocol.Envelope{Target: self, Invocation: invocation})
			c.change(w, must(w.Set(self.ID, &Delayed{Delay: 10 * time.Millisecond, Envelope: envelope}, time.UnixMilli(0))))
			if c.parked {
				w.fires(t)
				w.finish(0)
			}
			w.fires(t, 10)
		})
	}
}
