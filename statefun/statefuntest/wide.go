package statefuntest

import (
	"context"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// wideBatch returns the first records of a backlog by time that a seed puts into one wide call. The
// harness keeps the calls of workflows, and of functions with expiring states, narrow.
func (h *Harness) wideBatch(backlog []message) []message {
	if h.random == nil || h.lags {
		return nil
	}
	if h.isWorkflow(backlog[0].target.Type) {
		return nil
	}
	for _, spec := range h.specs[fromWire(backlog[0].target).Type] {
		if spec.Mode != protocol.ExpireNone {
			return nil
		}
	}
	backlog = backlog[:min(len(backlog), maxBatch)]
	for i, in := range backlog {
		if in.target != backlog[0].target || messageOf(in.argument).Origin().Topic == "" || len(h.timers) > 0 && !in.time.Before(h.timers[0].at) {
			return backlog[:i]
		}
	}
	return backlog
}

// callWide returns how many records the function has taken, and moves the clock to the last of them.
// As in a worker, a wide call that fails has no effect, and its records get narrow calls.
func (h *Harness) callWide(batch []message) int {
	if len(batch) < 2 {
		return 0
	}
	target, began := batch[0].target, h.now
	answer, err := h.request(context.Background(), target, &rounds{batch: batch, wide: true})
	if err != nil {
		return 0
	}
	taken, err := protocol.ParseTaken(&answer, 1, len(batch))
	if err != nil { // The function has asked for states or entries, or takes its records in batches.
		return 0
	}
	if slices.ContainsFunc(answer.Egresses, wantsAnswer) { // The further records have to wait for the answer.
		return 0
	}
	batch = batch[:taken.Messages()]
	h.now = batch[len(batch)-1].time
	for i := range answer.Delayed { // Each delay counts from its own record.
		if _, isFromClock := protocol.CutFromClock(answer.Delayed[i].Argument); !isFromClock {
			answer.Delayed[i].Delay -= h.now.Sub(batch[taken.CauseOf(protocol.DelayedList, i)].time)
		}
	}
	if h.apply(target, answer, batch[len(batch)-1:]) != nil {
		h.now = began
		return 0
	}
	h.watchOrder(target, batch, &answer)
	return len(batch)
}

// split returns the invocations that the function must handle, and the further ones.
func (r *rounds) split(invocations [][]byte) (required [][]byte, further protocol.Further) {
	if !r.wide {
		return invocations, further
	}
	for _, in := range r.batch {
		further.Times = further.Times.Add(in.time.UnixMilli())
	}
	further.InTest, further.Invocations = true, invocations[1:]
	return invocations[:1], further
}
