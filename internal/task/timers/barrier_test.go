package timers

import (
	"fmt"
	"math"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// newBarredWorld has barriers from the time 0 on, and room for two.
func newBarredWorld() *world {
	w := newWorld()
	w.limits.Parked = 2
	return must(w, w.UseBarriers(0, 0))
}

// setOwn lets an address set a timer for itself.
func (w *world) setOwn(a protocol.Address, date int64, token string) {
	w.Add(date, state.Timer{Sender: a.ID, Token: token, Envelope: protocol.AppendEnvelope(nil, newMessage(a, &a, "due"))})
}

func TestABarrierStandsUntilItsTimerFiresOrIsCancelled(t *testing.T) {
	w := newBarredWorld()
	w.gate[0] = Horizon{}
	w.setOwn(self, 9000, "t")
	w.setOwn(address("f/b"), 9001, "t")
	w.fires(t)
	equal(t, "the barrier", w.BarrierAt(self), w.now)
	equal(t, "that of an address without a timer", w.BarrierAt(address("f/c")), math.MaxInt64)
	equal(t, "the error", w.Cancel(self.ID, "t"), nil)
	equal(t, "the barrier of a cancelled timer", w.BarrierAt(self), math.MaxInt64)
	w.gate[0] = Open(w.now)
	w.fires(t, 9001)
	equal(t, "the first barrier", w.FirstBarrier(), math.MaxInt64)
}

func TestBeyondTheLimitABarrierCoversItsWholeFunction(t *testing.T) {
	w := newBarredWorld()
	w.gate[0] = Horizon{}
	for i := range int64(4) {
		w.setOwn(address(fmt.Sprint("f/", i)), 9000+i, "")
	}
	w.commit()
	w.fires(t)
	w.gate[0] = Open(9002)
	w.fires(t, 9000, 9001, 9002)
	equal(t, "the error", w.EndOverflows(), nil)
	equal(t, "the barrier of the last timer", w.BarrierAt(address("f/3")), w.now)
	equal(t, "that of another function", w.BarrierAt(address("g/3")), math.MaxInt64)
	w.gate[0] = Open(w.now)
	w.fires(t, 9003)
	equal(t, "the error", w.EndOverflows(), nil)
	equal(t, "the first barrier", w.FirstBarrier(), math.MaxInt64)
}

func TestBeyondTheLimitATimerStaysOnDiskAndCanBeCancelled(t *testing.T) {
	w := newBarredWorld()
	w.unfinished = 1
	for i := range int64(4) {
		w.setOwn(self, 9000+i, fmt.Sprint(i))
	}
	w.fires(t)
	equal(t, "the error", w.Cancel(self.ID, "2"), nil)
	w.finish(0)
	w.fires(t, 9000, 9001, 9003)
}

// Otherwise the timers of a cycle would stride through all the time in which none is due.
func TestTheEarliestDueTimerIsFoundBehindFiredAndCancelledOnes(t *testing.T) {
	w := newBarredWorld()
	w.gate[0], w.limits.Skipped = Horizon{}, 2
	w.setOwn(self, 1000, "")
	for i := range int64(5) {
		w.setOwn(self, 2000+i, fmt.Sprint(i))
	}
	w.setOwn(self, 9000, "")
	w.commit()
	w.fires(t)
	for i := range 5 {
		equal(t, "the error", w.Cancel(self.ID, fmt.Sprint(i)), nil)
	}
	w.gate[0] = Open(1500)
	w.fires(t, 1000)
	equal(t, "the date", must(w.EarliestDue(func(protocol.TypeName) bool { return true }, func(int, bool) bool { return true })), 9000)
}
