package statefuntest

import (
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// timerOf returns the timer for a delayed message of an answer. It follows internal/worker/calls/due.go.
func (h *Harness) timerOf(from protocol.Address, d protocol.DelayedMessage, answer *protocol.Answer, batch []message) timer {
	argument, isFromClock := protocol.CutFromClock(d.Argument)
	t := timer{at: h.now.Add(d.Delay), token: d.Token}
	switch due, _ := protocol.DueOf(argument); { // check has refused a date that cannot be read
	case !due.IsZero():
		t.at, argument = due.In(h.now.Location()), protocol.WithoutMetadata(argument, protocol.DueKey)
	case !h.deployment.BacklogByTime:
	case isFromClock:
		t.at = h.clock().Add(d.Delay)
		argument = protocol.WithTime(argument, t.at)
	case h.clock().After(h.now):
		t.at = h.startInBacklog(from, d, answer, batch).Add(d.Delay)
	}
	t.isFromClock = !t.at.Add(tolerance - d.Delay).Before(h.clock())
	t.message = message{caller: &from, target: d.Target, argument: argument, time: later(t.at, batch[0].time)}
	return t
}

// startInBacklog returns the time from which a delay counts in a backlog by time.
func (h *Harness) startInBacklog(from protocol.Address, d protocol.DelayedMessage, answer *protocol.Answer, batch []message) time.Time {
	isWorkflow := h.isWorkflow(from.Type)
	if !isWorkflow && !slices.ContainsFunc(batch, func(in message) bool { return in.isAnswer && in.caller == nil }) {
		return h.now
	}
	// A run that has just sent something may wait for the effect, which begins only now.
	if isWorkflow && (d.Token == "" || d.Delay == 0 || len(answer.Messages)+len(answer.Egresses) > 0) {
		return h.clock()
	}
	millis, isStated := protocol.StatedTime(d.Argument)
	if start := time.UnixMilli(millis).In(h.now.Location()).Add(-d.Delay); isStated && start.Before(h.Now()) {
		return later(start, h.now)
	}
	return h.clock()
}
