package task

import "math"

// A delayed message for a date in the past waits for the records that are in Kafka when it is sent.
// A repeating timer that is late sets only such dates. It would get one tick for each proof of the
// gate, and fall ever further behind. So a call of delayed messages alone passes its proof on: the
// later dates that it sets are ticks, which wait only for the records from before their dates.

// passes reports whether a horizon lets a delayed message fire.
func (t *Task) passes(h Horizon, ref delayRef) bool {
	return h.passes(ref) || ref.fireAt <= h.Millis && t.ticks[ref.seq]
}

// noteTick is called for each delayed message that a call has set.
func (t *Task) noteTick(c *Call, ref delayRef, nowMillis int64) {
	if c.gated && ref.fireAt > c.dueSince && ref.fireAt <= nowMillis && len(t.ticks) < t.limits.parked {
		t.ticks[ref.seq] = true
	}
}

// earliestDate returns the first date of a batch of delayed messages. If the batch has any other
// message, no date is later than the result.
func earliestDate(batch []message) int64 {
	earliest := int64(math.MaxInt64)
	for i := range batch {
		if !batch[i].wasDelayed() {
			return math.MaxInt64
		}
		earliest = min(earliest, batch[i].date())
	}
	return earliest
}

// apartFromLateTimers returns how many messages of a batch to take, so that late timers get a call
// of their own. A batch with several runs of them stays whole, or a busy address would get ever
// smaller calls.
func apartFromLateTimers(batch []message) int {
	n, borders := len(batch), 0
	for i := 1; i < len(batch); i++ {
		if batch[i].isLateTimer() != batch[i-1].isLateTimer() {
			n, borders = min(n, i), borders+1
		}
	}
	if borders > 2 {
		return len(batch)
	}
	return n
}

func (m *message) isLateTimer() bool { return m.wasDelayed() && m.arrived-m.date() > Precision }
