package httpout

import (
	"cmp"
	"slices"
	"time"
)

const (
	// patience is how long an attempt waits for a place in a full window, and the shortest time after which an attempt counts as accepted.
	patience = time.Second
	// gentleGrowth is what an accepted attempt adds to the window of a service that was busy. When such a service reaches its limit again,
	// it has to refuse up to a whole window.
	gentleGrowth = 0.5
)

// A window brings back the pace after a refusal or an outage. It limits the pending attempts: those that the service has neither accepted nor
// failed yet. One attempt goes first. When the service accepts it, the window gets half of its former size, and then grows with each accepted
// attempt until it limits nothing. So repeated trouble halves the window again and again, and a service that really is limited gets no floods.
//
// An attempt is accepted when it succeeds, or when it has lasted much longer than the last failure did. Services mostly refuse at once, so the
// pace comes back in seconds even if answers take a minute.
type window struct {
	most   float64       // the worker's share of concurrent
	size   float64       // 0: the window limits nothing
	first  bool          // no attempt was accepted since the trouble, so only one may be pending
	busy   bool          // the last failure was a refusal of too many requests, or asked for a pause
	enough time.Duration // an attempt that lasts so long is accepted

	pending []ticket // the oldest first
	latest  ticket
}

// A ticket identifies an attempt.
type ticket struct {
	number uint64
	began  time.Time
}

// narrow lets one attempt go first. Attempts from before the trouble say nothing about its end.
func (w *window) narrow() { w.first, w.pending = true, nil }

// failed notes how the service fails, and how long it takes to do so.
func (w *window) failed(busy bool, took time.Duration) {
	w.busy, w.enough = busy, max(2*took, patience)
}

// next is when the window has a place; the zero time if it has one now. The wait is bounded, because each pending attempt may hang.
func (w *window) next() time.Time {
	if n := len(w.pending); n == 0 || !w.first && n < int(w.size) {
		return time.Time{}
	}
	return w.latest.began.Add(patience)
}

func (w *window) begin(now time.Time) ticket {
	w.latest = ticket{w.latest.number + 1, now}
	if w.first || w.size > 0 {
		w.pending = append(w.pending, w.latest)
	}
	return w.latest
}

// remove reports whether an attempt was pending.
func (w *window) remove(t ticket) bool {
	i := slices.Index(w.pending, t)
	if i >= 0 {
		w.pending = slices.Delete(w.pending, i, i+1)
	}
	return i >= 0
}

// grow notes that the service has accepted a pending attempt.
func (w *window) grow() {
	switch {
	case w.first:
		w.first, w.size = false, max(min(cmp.Or(w.size, w.most), w.most)/2, 1)
	case w.busy: // Where refusals are slow, so is acceptance, and each step has to be larger.
		w.size += min(gentleGrowth*float64(w.enough)/float64(patience), 1)
	default:
		w.size++
	}
	if w.size >= w.most {
		w.size, w.pending = 0, nil
	}
}

// acceptsAt is when the oldest pending attempt counts as accepted; the zero time if none is pending.
func (w *window) acceptsAt() time.Time {
	if len(w.pending) == 0 {
		return time.Time{}
	}
	return w.pending[0].began.Add(w.enough)
}

// age accepts the attempts that have lasted long enough, and reports whether there were any.
func (w *window) age(now time.Time) (accepted bool) {
	for len(w.pending) > 0 && !w.acceptsAt().After(now) {
		w.pending, accepted = w.pending[1:], true
		w.grow()
	}
	return accepted
}
