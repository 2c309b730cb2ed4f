package statefuntest

import (
	"iter"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/httprequest"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// A backlog by time runs faster than the clock, but services and other programs do not. So while an
// address awaits an answer, its time advances only as the clock does. This file follows
// internal/task/outside.go in that.

// awaited is a request to a service, or a question to a function, that a message of a backlog has caused.
type awaited struct {
	asker    protocol.Address
	replier  protocol.TypeName // zero: a service
	time     time.Time         // of that message
	sent     time.Time         // by the clock
	began    time.Time         // likewise, but without its wait behind earlier ones
	patience time.Duration     // so long after began it is forgotten, because no answer may ever come
}

func (a *awaited) isRequest() bool { return a.replier == protocol.TypeName{} }

// precision is how much later than a request a record may be, and still not wait for the answer.
const precision = 250 * time.Millisecond

// clock is the present, also while h.now goes through the times of a backlog.
func (h *Harness) clock() time.Time { return later(h.now, h.present) }

func (h *Harness) isWorkflow(function protocol.TypeName) bool {
	for _, spec := range h.specs[statefun.TypeName(function.String())] {
		if spec.Type == workflow.JournalType {
			return true
		}
	}
	return false
}

func (h *Harness) timesOut(asker, replier protocol.TypeName) bool {
	return slices.Contains(h.deployment.TimesOut[statefun.TypeName(asker.String())], statefun.TypeName(replier.String()))
}

// isBehind reports whether a function waits for the messages of another one.
func (h *Harness) isBehind(function, sender protocol.TypeName) bool {
	from, to := statefun.TypeName(sender.String()), statefun.TypeName(function.String())
	switch reached := h.deployment.Reached; {
	case from == to || h.timesOut(function, sender):
		return false
	case h.watcher != nil:
		return h.watcher.Leads(from, to)
	default:
		return slices.Contains(reached[slices.Index(reached, from)+1:], to)
	}
}

func wantsAnswer(e protocol.EgressMessage) bool {
	m := messageOf(protocol.ArgumentOf(&e))
	if m.Type() != httprequest.Type {
		return false
	}
	request, err := httprequest.Parse(m.Bytes())
	return err == nil && request.Answer
}

// noteAwaited notes what an answer asks of others, if the call is one of a backlog by time.
func (h *Harness) noteAwaited(self protocol.Address, answer *protocol.Answer) {
	lag := h.clock().Sub(h.now)
	if lag <= tolerance {
		return
	}
	var shortest time.Duration
	for _, d := range answer.Delayed {
		if !d.Cancel && d.Target == self && (shortest == 0 || d.Delay < shortest) {
			shortest = d.Delay
		}
	}
	begin := func(replier protocol.TypeName) {
		h.awaited = append(h.awaited, awaited{self, replier, h.now, h.clock(), h.clock(), max(lag, shortest)})
		h.lags = true
	}
	for _, e := range answer.Egresses {
		if wantsAnswer(e) {
			begin(protocol.TypeName{})
		}
	}
	for _, m := range answer.Messages {
		isToWeb := m.Target.Type.Namespace == protocol.HTTPNamespace
		if m.Target != self && !isToWeb && (h.isWorkflow(self.Type) || h.timesOut(self.Type, m.Target.Type)) {
			begin(m.Target.Type)
		}
	}
}

// placeAnswer ends the wait that a message answers, if any, and gives it the time that its address has reached.
// A reply that a later record or a timer has caused keeps that later time. The test's own messages have no cause.
func (h *Harness) placeAnswer(in *message, caused time.Time) {
	i := slices.IndexFunc(h.awaited, func(a awaited) bool {
		switch {
		case a.asker != in.target:
			return false
		case in.caller == nil:
			return a.isRequest() && !in.isRecord()
		default:
			return !a.isRequest() && *in.caller != a.asker && (in.caller.Type == a.replier || h.timesOut(a.asker.Type, in.caller.Type))
		}
	})
	if i < 0 {
		return
	}
	ended := h.awaited[i]
	h.awaited = slices.Delete(h.awaited, i, i+1)
	in.time, in.isAnswer = later(ended.time.Add(h.clock().Sub(ended.began)), caused), true
	for i := range h.awaited { // No clock runs while earlier work is being answered.
		if a := &h.awaited[i]; a.isRequest() == ended.isRequest() && (a.isRequest() || !a.time.Add(tolerance).Before(ended.time)) {
			a.began = h.clock()
		}
	}
}

// The kinds of messages that wait in different ways.
type waiter int

const (
	ofFunction waiter = iota
	ofRecord
	ofTimer
)

// freeAt returns the time of the clock from which a message no longer waits for an answer.
func (h *Harness) freeAt(in *message, kind waiter) (at time.Time) {
	for _, a := range h.awaited {
		free := a.began.Add(in.time.Sub(a.time))
		switch isAsker := a.asker == in.target; {
		case !in.time.After(a.time):
			continue
		case isAsker && kind == ofTimer:
		case isAsker && kind == ofRecord && a.isRequest(): // Records go at twice the speed of the clock.
			free = a.sent.Add((in.time.Sub(a.time) - precision) / 2)
		case !h.isBehind(in.target.Type, a.asker.Type):
			continue
		case !a.isRequest(): // The functions behind a question wait only for the timers that it holds.
			free = a.began.Add(h.lastHeldBy(&a, in.time).Sub(a.time))
		}
		if end := a.began.Add(a.patience); end.Before(free) {
			free = end
		}
		at = later(at, free)
	}
	return at
}

// lastHeldBy returns the last date before a time at which the asker has a timer, or else the time of its question.
func (h *Harness) lastHeldBy(a *awaited, before time.Time) time.Time {
	last := a.time
	for i := 0; i < len(h.timers) && h.timers[i].at.Before(before); i++ {
		if t := &h.timers[i]; t.target == a.asker && !t.isFromClock {
			last = later(last, t.at)
		}
	}
	return last
}

// firesAt returns the time of the clock at which a timer fires, unless an answer comes before.
func (h *Harness) firesAt(t *timer) time.Time {
	kind := ofTimer
	if t.isFromClock { // It has had its whole delay.
		kind = ofFunction
	}
	return later(t.at, h.freeAt(&t.message, kind))
}

// goesAt is firesAt for another message. It waits behind the earlier timers of its address.
func (h *Harness) goesAt(in *message) (at time.Time) {
	switch {
	case in.isAnswer:
	case in.isRecord():
		at = h.freeAt(in, ofRecord)
	default:
		at = h.freeAt(in, ofFunction)
	}
	for i := 0; i < len(h.timers) && !h.timers[i].at.After(in.time); i++ {
		if t := &h.timers[i]; t.target == in.target {
			at = later(at, h.firesAt(t))
		}
	}
	return at
}

// firstHeld yields the index of the first held message of each address. The others wait behind it.
func (h *Harness) firstHeld() iter.Seq[int] {
	return func(yield func(int) bool) {
		seen := map[protocol.Address]bool{}
		for i := range h.held {
			if to := h.held[i].target; !seen[to] {
				seen[to] = true
				if !yield(i) {
					return
				}
			}
		}
	}
}

// admit takes the place of fire while an address lags. It holds the messages that have to wait, and
// gives an empty queue the earliest timer or message that is free.
func (h *Harness) admit() {
	clock := h.clock()
	h.queue = slices.DeleteFunc(h.queue, func(in message) bool {
		isBehindHeld := slices.ContainsFunc(h.held, func(other message) bool { return other.target == in.target && !other.time.After(in.time) })
		if !in.isAnswer && !isBehindHeld && !h.goesAt(&in).After(clock) { // An answer may have freed earlier timers.
			return false
		}
		place := slices.IndexFunc(h.held, func(other message) bool { return other.time.After(in.time) })
		if place < 0 {
			place = len(h.held)
		}
		h.held = slices.Insert(h.held, place, in)
		return true
	})
	if len(h.queue) > 0 {
		return
	}
	h.awaited = slices.DeleteFunc(h.awaited, func(a awaited) bool { return !clock.Before(a.began.Add(a.patience)) })
	due := slices.IndexFunc(h.timers, func(t timer) bool { return !t.at.After(h.now) && !h.firesAt(&t).After(clock) })
	free := -1
	for i := range h.firstHeld() {
		if !h.goesAt(&h.held[i]).After(clock) {
			free = i
			break
		}
	}
	switch {
	case due >= 0 && (free < 0 || !h.timers[due].at.After(h.held[free].time)):
		t := h.timers[due]
		h.timers = slices.Delete(h.timers, due, due+1)
		h.route(h.fired(t))
		if len(h.queue) == 0 { // It was for a function that the harness lacks.
			h.admit()
		}
	case free >= 0:
		h.queue = append(h.queue, h.held[free])
		h.held = slices.Delete(h.held, free, free+1)
	default:
		h.lags = len(h.awaited) > 0
	}
}

// processAtItsTime is process for a batch that may have waited. Delays and TTLs count from its time.
func (h *Harness) processAtItsTime(target protocol.Address, batch []message) {
	if now := h.now; h.lags && batch[0].time.Before(now) {
		h.present, h.now = h.clock(), batch[0].time
		defer func() { h.now = now }()
	}
	h.process(target, batch)
}

// nextEvent returns the time at which the next timer fires, or the next held message goes on.
func (h *Harness) nextEvent() (at time.Time, found bool) {
	note := func(next time.Time) {
		if !found || next.Before(at) {
			at, found = next, true
		}
	}
	for i := 0; i < len(h.timers) && (!found || h.timers[i].at.Before(at)); i++ {
		t := &h.timers[i]
		if fires := h.firesAt(t); fires.After(h.clock()) {
			note(fires)
		} else {
			note(t.at)
		}
	}
	for i := range h.firstHeld() {
		note(h.goesAt(&h.held[i]))
	}
	return at, found
}
