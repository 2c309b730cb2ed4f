package dispatch

import (
	heaps "container/heap"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/invoker"
)

const (
	// firstRefusal and longestRefusal bound the doubling pause of an address whose calls are refused.
	firstRefusal   = 20 * time.Millisecond
	longestRefusal = 2 * time.Second

	// retryShare keeps many addresses that are refused again and again from calling all the time: together they make no
	// more than one such call in that time.
	retryShare = 10 * time.Millisecond

	// mostlyRefused is the share of calls refused again from which on only a few refused addresses are called at once: the
	// others would wait behind them.
	mostlyRefused = 0.25

	// probePatience is how long the call of an address that finds out whether anybody is served keeps others from doing so.
	probePatience = 10 * time.Second

	// mostProbes is how many addresses are called at once where nobody is served.
	mostProbes = 32

	// probesLast is how long it takes to try all ready addresses where nobody is served, however many they are: those of a tenant
	// that is refused may all come before those of one that is not.
	probesLast = 10 * time.Second

	// refusedToDisk is how long an address waits at least for its messages to leave memory meanwhile.
	refusedToDisk = time.Second

	// judgedFor is how long it holds at least whether messages of refused addresses go to disk.
	judgedFor = time.Second
)

// throttle spares an endpoint that refuses calls because there are too many: by status 429, or 503 with Retry-After. Such an
// endpoint is up, so its circuit stays closed.
//
// An address whose call was refused waits by itself, longer each time, or for as long as the answer says. Whether others
// have to wait too is for places to find out.
//
// Refused addresses are called before new ones, or some would never be served. The weak point: if nine of ten of very many
// addresses are refused, the others are slow until most of the refused ones have been called once.
type throttle struct {
	refused     map[*task.Queue]*refusal // addresses that were refused since their last answer
	waiting     refusals                 // those of them that may not be called yet
	next        time.Time                // when one of them may be called at the earliest
	pause       time.Duration            // between two of them while nobody is served
	refusedRate float64                  // share of their calls that were refused again, smoothed
	long        []*task.Queue            // those that began to wait for so long that their messages may go to disk
	held        bool                     // messages of such addresses go there
	judged      time.Time                // when that changed last
	crowd       int                      // most addresses that were ready since nobody is served
	places      places
	fits        fits

	latest   time.Time     // when the last call was refused
	beside   int           // the calls in flight then
	eased    bool          // an address that was refused has been accepted since then
	answered time.Time     // last call that was; at first when refusals began
	took     time.Duration // an answered call, smoothed
	swept    time.Time
}

// refusal is what is known of an address whose last call was refused.
type refusal struct {
	queue      *task.Queue
	times      int           // in a row
	last       time.Time     // of them
	due        time.Time     // when it may be called again
	waits      bool          // it may not be called yet, and is in the heap of those
	long       bool          // and that for so long that its messages may go to disk
	probes     bool          // its call finds out whether anybody is served
	singledOut time.Duration // how long it was refused while others were served
}

// Refusals is what the log and status have to say of an endpoint that refuses calls because there are too many.
type Refusals struct {
	Since  time.Time // without a pause of probePatience
	Logged time.Time // when the log said so last
	latest time.Time

	// Last has the function's own words, which may name what it waits for.
	Last *invoker.Error
}

// Latest is the time of the last refusal.
func (r *Refusals) Latest() time.Time { return r.latest }

func (r *Refusals) add(now time.Time) {
	if now.Sub(r.latest) > probePatience {
		r.Since = now
	}
	r.latest = now
}

// Refused is the number of addresses whose last call was refused.
func (e *Endpoint) Refused() int { return len(e.throttle.refused) }

// Postponed is the number of addresses that may not be called yet because their last call was refused.
func (e *Endpoint) Postponed() int { return len(e.throttle.waiting) }

// Refused notes a call that the endpoint refused because there were too many. It returns how long the endpoint has refused
// this address while it served others.
func (d *Dispatcher) Refused(c *Call, now time.Time) time.Duration {
	e := c.endpoint
	e.Refusals.add(now)
	return e.throttle.refuse(c.Queue, c.Started, now, e.counted(now), e.limit.now()).singledOut
}

// Postpone lets the address of a refused call wait, at least for as long as the endpoint said.
func (d *Dispatcher) Postpone(c *Call, now time.Time, atLeast time.Duration) {
	e := c.endpoint
	r := e.throttle.refused[c.Queue]
	r.long = e.throttle.postpone(r, now, atLeast) >= refusedToDisk
	if r.long || e.outage.on {
		e.throttle.long = append(e.throttle.long, c.Queue)
	}
}

// unknown reports whether the endpoint may still answer its first call since it began to refuse others.
func (t *throttle) unknown(now time.Time, flight int) bool {
	patience := longestRefusal
	if flight > 0 { // it did not refuse these at once
		patience = probePatience
	}
	return t.took == 0 && now.Sub(t.answered) <= patience
}

// keepsBusy reports whether the endpoint takes only so many calls, and the addresses that it refused are enough for them until each
// may be called again. It helps nobody then to copy their messages to disk and to read on: who lies further on in the topic would be
// refused too. If it answers nobody for longer than a call takes, it may refuse just the addresses that are known, and others may lie
// behind them.
func (t *throttle) keepsBusy(now time.Time, flight int) bool {
	return t.places.resting > 0 && now.Sub(t.answered) <= 2*t.took+firstRefusal && time.Duration(len(t.waiting))*t.took >= time.Duration(max(flight, 1))*longestRefusal
}

// Admitted notes that the endpoint did not refuse a call, though the call may have failed.
func (d *Dispatcher) Admitted(c *Call) { c.endpoint.throttle.drop(c.Queue) }

// Idle notes that the turn of an address has led to no call, or that the answer of its call is dropped: an operator has taken its messages
// away, or has paused it. Others that are refused would wait for its answer.
func (d *Dispatcher) Idle(e *Endpoint, m *task.Queue) { e.throttle.drop(m) }

// drop forgets that an address was refused. If its call was to find out whether anybody is served, the next one may do so at once.
func (t *throttle) drop(m *task.Queue) {
	if r := t.refused[m]; r != nil && r.probes {
		t.next = time.Time{}
	}
	delete(t.refused, m)
}

// refuse notes the refused call of an address, while flight others are in flight of limit.
func (t *throttle) refuse(m *task.Queue, started, now time.Time, flight, limit int) *refusal {
	if len(t.refused) == 0 {
		t.refused = map[*task.Queue]*refusal{}
		t.answered = now
	}
	r := t.refused[m]
	switch {
	case r == nil:
		r = &refusal{queue: m}
		t.refused[m] = r
		t.places.refused(started, now, flight, limit)
	case r.probes:
		t.pause = backoff.Next(t.pause, firstRefusal, t.longestPause())
		t.next = now.Add(backoff.JitterFrom(t.places.random, t.pause, 0.75, 1.25))
		t.places.refusedAgain(started, now)
	default:
		t.refusedRate += (1 - t.refusedRate) / 16
		t.places.refusedAgain(started, now)
	}
	if r.times > 0 && t.answered.After(r.last) {
		r.singledOut += now.Sub(r.last)
	}
	t.latest, t.beside, t.eased = now, flight, false
	r.times, r.last, r.probes = r.times+1, now, false
	return r
}

// longestPause is that between two calls while nobody is served. Of very many addresses each is tried once a minute.
func (t *throttle) longestPause() time.Duration {
	return min(max(time.Minute/time.Duration(len(t.refused)), retryShare), longestRefusal)
}

// postpone lets an address that was refused wait, at least for as long as the endpoint said. It returns for how long.
func (t *throttle) postpone(r *refusal, now time.Time, atLeast time.Duration) time.Duration {
	pause := max(backoff.After(r.times, max(t.took, firstRefusal), longestRefusal), atLeast)
	r.due = now.Add(backoff.JitterFrom(t.places.random, pause, 1, 1.25)) // never earlier than the endpoint said
	r.waits = true
	heaps.Push(&t.waiting, r)
	return pause
}

// mustWait reports whether an address may not be called yet. It may have a place in the queue all the same, if a delayed
// message came for it before it was refused.
func (t *throttle) mustWait(m *task.Queue) bool {
	r := t.refused[m]
	return r != nil && r.waits
}

// forget drops the addresses that were refused, because all tasks are new ones.
func (t *throttle) forget() {
	t.refused, t.waiting, t.long, t.next, t.pause, t.refusedRate = nil, nil, nil, time.Time{}, 0, 0
}

// answeredCall notes an answered call.
func (t *throttle) answeredCall(c *Call) {
	t.fits.answered(c)
	if len(t.refused) > 0 || t.places.resting > 0 {
		t.serve(c.Queue, c.Started, time.Now(), c.endpoint.flight)
	}
}

// serve notes the answered call of an address, while flight others are in flight.
func (t *throttle) serve(m *task.Queue, started, now time.Time, flight int) {
	if t.servesNobody(now, flight) { // this is the first one again
		t.next, t.pause, t.crowd = now, 0, 0
		t.places.wake(now)
	}
	took := now.Sub(started)
	if t.took == 0 {
		t.took = took
	}
	t.took += (took - t.took) / 8
	t.answered = now
	t.places.answered(flight)
	t.accepted(m, now, flight)
	if t.refused[m] != nil {
		t.refusedRate -= t.refusedRate / 16
		delete(t.refused, m)
	}
}

// stalled notes a call that has lasted for StalledAfter. The endpoint has accepted it, unless its refusals take about as long.
func (t *throttle) stalled(m *task.Queue, now time.Time, flight int) {
	if t.places.quick < StalledAfter*3/4 {
		t.accepted(m, now, flight)
	}
}

// accepted notes a call that the endpoint has not refused, while flight others are in flight. If its address was refused before, and the refusals
// seem to be over, the other refused addresses follow quickly. Otherwise they would come back one or two in each round trip.
//
// A call that has only taken the place of an answered one shows nothing, because an endpoint that takes only so many calls accepts it too.
func (t *throttle) accepted(m *task.Queue, now time.Time, flight int) {
	calm := now.Sub(t.latest)
	if t.refused[m] != nil && (calm >= StalledAfter && flight >= t.beside || calm >= probePatience) {
		t.refusedRate, t.next, t.eased = t.refusedRate/4, now, true
		t.places.wake(now)
	}
}

// servesNobody reports whether the endpoint refuses everybody: no call was answered of late, and none is at work.
func (t *throttle) servesNobody(now time.Time, flight int) bool {
	return flight < 2 && now.Sub(t.answered) > longestRefusal
}

// release gives an address that was refused and may be called again, nil when there is none now. While nobody is served it
// leaves it to the ready addresses to find out whether that has changed.
func (t *throttle) release(now time.Time, flight, ready int) *task.Queue {
	if len(t.waiting) == 0 || now.Before(t.due()) {
		return nil
	}
	nobody := t.servesNobody(now, flight)
	if called := len(t.refused) - len(t.waiting); nobody && ready > 0 || t.refusedRate > mostlyRefused && called > flight/2 {
		return nil
	}
	if flight > 0 && !t.eased {
		t.places.postpone(now, now.Add(min(t.took, longestRefusal)))
	}
	r := heaps.Pop(&t.waiting).(*refusal)
	r.waits = false
	r.probes = nobody
	if nobody {
		t.crowd = 0 // all that were ready have been tried
		t.next = now.Add(probePatience)
	} else { // where they are mostly refused again, their calls are a quarter of those that are answered
		interval := 4 * t.took / time.Duration(max(flight, 1))
		t.next = now.Add(min(time.Duration(t.refusedRate*float64(max(interval, retryShare))), probePatience))
	}
	return r.queue
}

// due is when release has something to give.
func (t *throttle) due() time.Time {
	if due := t.waiting[0].due; due.After(t.next) {
		return due
	}
	return t.next
}

// resting is how many places for calls stay empty now because calls were refused.
func (e *Endpoint) resting(now time.Time) int {
	t := &e.throttle
	if t.places.resting == 0 {
		return 0
	}
	if t.servesNobody(now, e.flight) { // an address that is served may be behind many that are not
		t.crowd = max(t.crowd, e.Ready(), 1) // the pace is for all of them, however few are left
		ready := t.crowd
		longest := min(max(probesLast*mostProbes/time.Duration(ready), firstRefusal), longestRefusal)
		return t.places.rest(now, e.limit.now(), e.Ready(), min(max(ready/4, 1), mostProbes), longest)
	}
	fewest := 1
	if t.places.searches(now, e.flight, e.limit.now(), e.Ready()) {
		t.places.wake(now)
		fewest = firstTrial
	}
	return t.places.rest(now, e.limit.now(), e.Ready(), fewest, min(max(4*t.took, firstRefusal), longestRefusal))
}

// recall makes addresses ready whose time has come after a refusal. They come before those that have not waited yet.
func (d *Dispatcher) recall(e *Endpoint, now time.Time) (any bool) {
	t := &e.throttle
	for m := t.release(now, e.flight, e.Ready()); m != nil; m = t.release(now, e.flight, e.Ready()) {
		switch {
		case !d.Runs(m.Task):
			delete(t.refused, m)
			t.next = now // nothing will be heard of its call
		case e.circuit.Open():
			e.ready(m)
		default:
			e.queues[fresh].push(m)
		}
		any = true
	}
	return any
}

// forgetLost drops what is known of addresses whose partition has left the worker: it would keep their memory.
func (d *Dispatcher) forgetLost(t *throttle, now time.Time) {
	if now.Sub(t.swept) < probePatience {
		return
	}
	t.swept = now
	for m := range t.refused {
		if !d.Runs(m.Task) {
			delete(t.refused, m)
		}
	}
	t.fits.sweep(now)
}

// refusals is a heap: the address that may be called first is on top.
type refusals []*refusal

func (h refusals) Len() int           { return len(h) }
func (h refusals) Less(i, j int) bool { return h[i].due.Before(h[j].due) }
func (h refusals) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }

// Push is heap.Interface's.
func (h *refusals) Push(x any) { *h = append(*h, x.(*refusal)) }

// Pop is heap.Interface's.
func (h *refusals) Pop() any {
	last := len(*h) - 1
	r := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return r
}
