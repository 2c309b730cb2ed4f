package runs

import (
	"fmt"
	"slices"

	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// After an outage, a signal can come before a timer that was due before the signal was written. The
// journal cannot tell that the signal is late: a timer counts from the worker's clock, and the clock of
// the signal's producer can be ahead.
//
// So a signal whose time is past that of an open timer waits in the inbox, and the run sends itself a
// probe: a delayed message without a delay. Delayed messages keep the order of their times. If the probe
// comes first, the timer was not due. If the timer comes first, it says when it was really due, and the
// code gets only the earlier signals before it.
//
// The wait must not harm a signal that was in time. So it ends when a Cancel or a result would overtake
// the signal, and when the inbox is full. Then the order of arrival decides.

// A span is from when a delayed message was due until it fired. A signal with a still later time has a
// wrong clock, because it has come already.
type span struct{ from, to int64 }

func (s span) has(at int64) bool { return s.from <= at && at <= s.to }

// overdueOf reads wire.FiredHeader. Without that header, no signal is late.
func overdueOf(fired string) (s span) {
	if _, err := fmt.Sscan(fired, &s.from, &s.to); err != nil {
		return span{0, -1}
	}
	return s
}

// A probe is one that has come back.
type probe struct {
	timer   string // the tag of the newest timer for which it was sent
	overdue span
}

// clears reports whether a signal comes before an open timer. A delay that began after the probe ends
// after it, but a date may be past.
func (p *probe) clears(signal *packed, j *journal, timer *Op) bool {
	if p == nil {
		return false
	}
	run, index, _ := parseTag(p.timer)
	wasSet := run == j.Run && timer.Index <= index
	return (wasSet || !timer.isDate) && !(span{p.overdue.from + 1, p.overdue.to}).has(signal.At)
}

// passedTimer returns the newest open timer that may have been due when a signal was written, or nil.
func (l *lookup) passedTimer(signal *packed, p *probe) (newest *Op) {
	for _, o := range l.timersUpTo(signal.At) {
		if (newest == nil || o.Index > newest.Index) && !p.clears(signal, l.run.j, o) {
			newest = o
		}
	}
	return newest
}

// nextInTime returns the next wanted signal that comes before a timer, or nil. The signals of one source
// keep their order, whatever their times are.
func (b *inbox) nextInTime(isWanted func(typename string) bool, late span) *packed {
	firstLate := map[string]*packed{}
	for _, signal := range b.Signals {
		switch before := firstLate[signal.Source]; {
		case !isWanted(signal.Type), late.has(signal.At) && before != nil:
		case late.has(signal.At):
			firstLate[signal.Source] = signal
		case before == nil:
			return signal
		case signal.At < late.from: // So those that were written before it were in time too.
			return before
		}
	}
	return nil
}

// sendProbe gives the probe a token because the timers have one: a worker lets delayed messages with a
// token wait longer than others.
func (a *address) sendProbe(timer *Op) {
	if a.box.Probing {
		return
	}
	a.box.Probing = true
	token, tag := "wf-probe-"+shortAddress(a.self), fmt.Sprintf("%s.%d", a.j.Run, timer.Index)
	a.ctx.Cancel(token)
	a.ctx.SendAfterWithToken(0, a.self, (&wake{}).typed().WithHeaders(statefun.Header{Key: wire.ReplyHeader, Value: []byte(tag)}), token)
}

// endTimer ends a timer, after the code has got the signals that were written in time, and the earlier dates.
func (a *address) endTimer(timer *Op, overdue span) (err error) {
	for r, at := a.run, a.at; err == nil && r.outcome == nil && timer.isOpen(); {
		a.box.Probing = false // That probe may be lost.
		earlier, late := a.lookup().earlierDate(overdue.from), overdue
		if earlier != nil {
			late.from = earlier.Due
		}
		switch signal := a.box.nextInTime(a.isAwaited, late); {
		case signal != nil:
			err = a.handOut(signal)
		case earlier != nil:
			a.at = earlier.Due
			a.ctx.Cancel(a.j.key(earlier.entry))
			err = a.finish(earlier.entry, a.at, nil)
		default:
			a.at = at
			err = a.finish(timer.entry, at, nil)
		}
	}
	return err
}

// giveUpProbe hands out the signals that wait for a probe, in the order of their arrival.
func (a *address) giveUpProbe() error {
	if !a.box.Probing || a.j == nil {
		return nil
	}
	if err := a.resume(); err != nil {
		return err
	}
	at := a.at
	a.byArrival = true
	err := a.goOn()
	a.at, a.byArrival = at, false
	return err
}

// finishInOrder is finish for a result that has just come, which must not overtake a signal that it
// races with in a Select.
func (a *address) finishInOrder(o *Op, result *packed) error {
	r := a.run
	if a.box.Probing && slices.Contains(r.waits, o) {
		if err := a.giveUpProbe(); err != nil {
			return err
		}
	}
	if a.run != r || !o.isOpen() { // A signal has ended the run, or the step.
		return nil
	}
	return a.finish(o.entry, a.at, result)
}

// makeRoom keeps the signals that wait for a probe from making others overflow, where timers overtake them.
func (a *address) makeRoom(signal *packed) error {
	if !a.box.Probing || a.box.Size+sizeInInbox(signal) <= wire.InboxBytes {
		return nil
	}
	a.warn("the times of signals, because too many bytes of them wait: late ones count as in time", "limit", wire.InboxBytes)
	return a.giveUpProbe()
}
