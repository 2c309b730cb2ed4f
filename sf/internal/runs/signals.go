package runs

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"time"

	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// This file takes signals into the inbox, and hands them to the code. probes.go has their order with timers.

const (
	overflowDelay        = 5 * time.Second
	longestOverflowDelay = 10 * time.Minute // while the run is failed
	// mostForRetry bounds the signals that come for a failed run, because each writes the history anew.
	mostForRetry = 100
)

func (a *address) takeSignal(m statefun.Message) error {
	signal, value, err := a.accept(a.Signals[m.Type()], m)
	if signal == nil {
		return err
	}
	source := fmt.Sprintf("%s/%d", m.Origin().Topic, m.Origin().Partition)
	if a.from != nil {
		source = a.from.address().String()
	}
	signal.At, signal.Source = a.at, digest(source, 8)
	if err := a.makeRoom(signal); err != nil {
		return err
	}
	switch asker := a.asker(); {
	case a.box.isFull(signal.Type) && (asker != nil || a.from == nil): // The signal of a plain function would be lost.
		return a.refuse(fmt.Sprintf("%sthey have over %d MiB. Send it again later", wire.ReasonInboxFull, wire.OverflowBytes>>20), statusTooMany)
	case a.end != nil && asker != nil:
		a.send(asker, reply{result: packFailure(wire.ReasonEnded), status: statusConflict, isRefusal: asker.asksFor(wire.PurposeSignal) || !a.DropsUntaken})
		return nil
	case a.j == nil && asker.asksFor(wire.PurposeSignal):
		return a.refuse(wire.ReasonNoRun, statusNotFound)
	}
	if a.j != nil {
		if err := a.resume(); err != nil {
			return err
		}
	}
	if !a.isAwaited(signal.Type) || a.box.count() > 0 { // Otherwise this code takes it at once.
		signal.Ignored = a.Signals[m.Type()].ignoredKeys(signal, value)
	}
	if isKept, err := a.keepForRetry(signal); err != nil || a.end != nil {
		if !isKept {
			a.giveUpSignals(runHasEnded, signal)
		}
		return err
	}
	a.tell(a.asker(), nil)
	return a.keep(signal, nil)
}

// keepForRetry adds a signal to the history of a failed run. Its sender knows of no failure, and a
// retried run would wait for it for ever.
func (a *address) keepForRetry(signal *packed) (isKept bool, err error) {
	last, err := a.lastEnd()
	if last == nil || last.State != wire.Failed {
		return false, err
	}
	h, err := a.readHistory(false)
	if h == nil {
		return false, err
	}
	if late := append(slices.Clone(h.Unread[h.Ahead:]), signal); len(late) > mostForRetry || len(encode(late)) > wire.InboxBytes {
		return false, nil
	}
	return true, a.amendHistory(func(h *journal) { h.Unread = append(h.Unread, signal) })
}

// keep puts a signal into the inbox, or into the overflow if there is no room.
func (a *address) keep(signal *packed, number *int) error {
	if a.j != nil {
		if err := a.resume(); err != nil {
			return err
		}
	}
	if overflow := a.box.open(a.id).put(signal, number, a.isAwaited(signal.Type)); overflow != nil {
		a.ctx.SendAfter(overflowDelay, a.self, overflow.typed())
	}
	return nil
}

func (a *address) isAwaited(typename string) bool {
	return a.run != nil && a.run.outcome == nil && a.run.receiverOf(typename) != nil
}

func (a *address) takeWake(m statefun.Message) error {
	var w wake
	if err := json.Unmarshal(m.Bytes(), &w); err != nil {
		return invalid(fmt.Errorf("read the Wake: %w", err))
	}
	overdue := overdueOf(header(m, wire.FiredHeader))
	switch {
	case w.Signal != nil:
		return a.comeBack(&w)
	case w.Lost != "":
		return a.recover(&w)
	case a.j == nil:
		return nil
	case w.Inbox != "":
		return a.checkOverflow(&w)
	case w.Step == "":
		a.box.Probing, a.probe = false, &probe{header(m, wire.ReplyHeader), overdue}
		return a.resume()
	}
	o, err := a.openStep(w.Step)
	switch {
	case o == nil || o.Due == 0:
		return err
	case o.step != nil: // The pause before an attempt has ended.
		return a.request(o)
	}
	return a.endTimer(o, overdue)
}

// comeBack takes a signal that returns from the overflow. While its run is failed, it is delayed again,
// ever longer. The worker returns the signals of an expired state in the same way.
func (a *address) comeBack(w *wake) error {
	switch {
	case w.Inbox == wire.EarlyState:
		a.giveUpSignals("no run has begun while the signal was kept", w.Signal)
		return nil
	case a.box.knows(w.Inbox) && w.Inbox == a.box.ID:
		return a.keep(w.Signal, &w.Number)
	case a.box.knows(w.Inbox):
		return a.keep(w.Signal, nil)
	}
	h, err := a.readHistory(false)
	if h != nil && h.Round.knows(w.Inbox) {
		a.ctx.SendAfter(min(max(overflowDelay, time.Duration(a.at-h.End.At)*time.Millisecond/10), longestOverflowDelay), a.self, w.typed())
	} else {
		a.giveUpSignals(runHasEnded, w.Signal)
	}
	return err
}

// restoreSignals gives a retried run its signals in their order: the received ones, the inbox, the
// overflow, and those after its end.
func (a *address) restoreSignals(h *journal, received []*packed) error {
	for i, signal := range received { // The journal has only the keys that the code has seen.
		received[i] = &packed{Type: signal.Type, Value: signal.Value, Bytes: signal.Bytes, At: signal.At, Ignored: []string{}}
	}
	first, last := slices.Concat(received, h.Unread[:h.Ahead]), slices.Clone(h.Unread[h.Ahead:])
	for _, early := range a.box.Signals { // A signal may be in both places.
		if !isCancel(early.Type) && !slices.ContainsFunc(last, func(p *packed) bool { return reflect.DeepEqual(p, early) }) {
			last = append(last, early)
		}
	}
	a.box.Signals, a.box.Size = nil, 0
	if h.Round == nil {
		first, last = append(first, last...), nil
	} else {
		if a.box.ID != "" {
			h.Round.Former = a.box.ID
		}
		a.box = *h.Round
		a.ctx.SendAfter(2*longestOverflowDelay, a.self, (&wake{Inbox: a.box.ID, Number: a.j.Epoch}).typed())
	}
	for _, overflow := range a.box.open(a.id).putFirst(first, a.isAwaited) {
		a.ctx.SendAfter(overflowDelay, a.self, overflow.typed())
	}
	for _, signal := range last {
		if err := a.keep(signal, nil); err != nil {
			return err
		}
	}
	return nil
}

// checkOverflow comes when all that overflowed before a retry has come back. If an import has lost a
// signal, later ones must not wait behind it for ever.
func (a *address) checkOverflow(w *wake) error {
	if len(a.box.Unheard) == 0 || w.Inbox != a.box.ID || w.Number != a.j.Epoch {
		return nil
	}
	err := a.giveUpProbe()
	a.forgetOverflow()
	return err
}

func (a *address) forgetOverflow() {
	if count := a.box.forgetOverflow(); count > 0 {
		a.warn("signals that had found no room, and may be lost", "signals", count)
	}
}

// receive gives the code its next signal, unless that may have overtaken a timer.
func (a *address) receive() (hasReceived bool, err error) {
	signal := a.box.oldest(a.isAwaited)
	if signal == nil || a.run.receiverOf(signal.Type).scope.isPastAt(signal.At) {
		return false, nil
	}
	if timer := a.lookup().passedTimer(signal, a.probe); timer != nil && !a.byArrival {
		a.sendProbe(timer)
		return false, nil
	}
	return true, a.handOut(signal)
}

func (a *address) handOut(signal *packed) error {
	o := a.run.receiverOf(signal.Type)
	if signal.Ignored != nil {
		if err := o.result.checkWaiting(signal); err != nil {
			return a.run.atLastUse(err)
		}
	}
	seen, err := o.result.asSeen(signal)
	if err != nil {
		return a.run.atLastUse(unreadableSignal(signal, err))
	}
	if signal.At != 0 {
		a.at = max(signal.At, a.run.now)
	}
	a.box.remove(signal)
	return a.finish(o.entry, a.at, seen)
}

func unreadableSignal(signal *packed, cause error) error {
	return wire.Misfit(fmt.Sprintf("a %s that waits in the inbox cannot be read: %v. Keep the old type, and give the new one another name", signal.Type, cause))
}
