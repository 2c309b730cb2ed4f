package runs

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"

	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// This file begins, cancels, restarts and ends the runs of an address.

// accept reads a start or a signal. It returns nil if the message is refused.
func (a *address) accept(t *Type, m statefun.Message) (p *packed, value reflect.Value, err error) {
	value, err = t.read(m.Bytes())
	if err == nil && t.Admit != nil {
		err = t.Admit(a.ctx, m)
	}
	switch {
	case err != nil && a.from != nil && a.from.Waiting != "": // The calling run would otherwise wait for ever.
		return nil, value, a.refuse(fmt.Sprintf(wire.ReasonUnreadable, t.Name)+err.Error(), statusBadRequest)
	case err != nil:
		return nil, value, invalid(err)
	}
	p = t.pack(m.Bytes())
	if p.size() > wire.MessageBytes {
		return nil, value, a.refuse(fmt.Sprintf(wire.ReasonTooLarge, wire.MessageBytes)+"send where its data can be found", statusTooLarge)
	}
	return p, value, nil
}

func (a *address) takeStart(m statefun.Message) error {
	t := a.Versions[a.VersionFor(m.Type())].Start
	start, value, err := a.accept(t, m)
	if start == nil {
		return err
	}
	last, err := a.lastEnd()
	if err != nil {
		return err
	}
	j := &journal{Run: digest(a.self.String()+" "+a.id, 12)}
	j.Asked, j.Alike = startDigests(t, value)
	isSame := last != nil && j.hasStart(last.Asked, last.Alike) || last == nil && a.j != nil && j.hasStart(a.j.Asked, a.j.Alike)
	waiter, wantsReceipt := a.asker(), a.from.asksFor(wire.PurposeStart)
	_, wantsAgain := m.Header(wire.AgainHeader)
	if a.from != nil && !a.from.isWeb() && a.firstRun(last) != j.Run { // A retried caller gets the run that it has begun.
		j.Anew = header(m, wire.AnewHeader)
	}
	switch why, err := a.obstacleToAnew(j.Anew); {
	case err != nil:
		return err
	case why != "":
		return a.refuse(why, statusConflict)
	}
	isAnew := j.Anew != "" && a.j == nil && (a.end == nil || a.end.Anew != j.Anew)
	switch hasFailed := last != nil && last.State == wire.Failed; {
	case hasFailed && a.firstRun(last) == j.Run:
		err = a.goOnWithCaller()
	case isAnew, hasFailed && wantsAgain && a.from != nil, a.j == nil && a.end == nil && !isSame:
		err = a.beginFirst(j, t, start)
	case last != nil && isSame && last.State != wire.Done && waiter == nil:
		a.warn("the same start again: to run it again, use 'workflows retry'", "state", last.State)
	case !isSame:
		return a.refuse(wire.ReasonOtherStart, statusConflict)
	}
	if wantsReceipt {
		a.tell(waiter, nil)
		return err
	}
	return cmp.Or(err, a.join(waiter))
}

// firstRun returns the id that the start has given the present or the last run.
func (a *address) firstRun(last *ended) string {
	switch {
	case a.j != nil:
		return cmp.Or(a.j.First, a.j.Run)
	case last != nil:
		return cmp.Or(last.First, last.Run)
	}
	return ""
}

// goOnWithCaller retries a failed run whose caller has been retried, and has repeated its start.
func (a *address) goOnWithCaller() error {
	if a.from == nil || a.from.Waiting == "" {
		return nil
	}
	if _, _, epoch := parseTag(a.from.Call); epoch == 0 {
		return nil
	}
	_, err := a.retry(&wire.Retry{})
	if a.run != nil {
		a.j.Waiting = a.from.Waiting
	}
	return err
}

// beginFirst begins the run of a start that has just come.
func (a *address) beginFirst(j *journal, t *Type, start *packed) (err error) {
	if j.Start, err = t.asSeen(start); err != nil {
		return err
	}
	if a.from != nil {
		j.Waiting = a.from.Waiting
	}
	if err := a.giveUpKept(); err != nil {
		return err
	}
	if err := a.begin(j); err != nil {
		return err
	}
	// The sender of any other start would be held up by that error, so its run fails instead.
	if a.run != nil && a.run.outcome != nil && (a.from == nil || a.from.isWeb()) {
		return a.run.outcome.invalid
	}
	return nil
}

// begin begins a run. If a Cancel has come before the start, none of the code runs.
func (a *address) begin(j *journal) error {
	j.Format, j.Began = plainFormat, a.at
	if version := a.VersionFor(statefun.TypeName(j.Start.Type)); version > 1 {
		j.Version = version
		j.raiseFormat(versionFormat)
	}
	if j.Anew != "" {
		j.raiseFormat(anewFormat)
	}
	a.replace(j)
	a.verified = 0
	if cancel := a.box.oldest(isCancel); cancel != nil {
		a.box.remove(cancel)
		a.conclude(wire.Cancelled, nil, &Error{reason: "it was cancelled before its start"})
		return nil
	}
	a.run = a.newRun(a.self, j, a.logger)
	a.run.isLive = true
	a.run.isHeard.Store(true)
	return a.run.replay()
}

func isCancel(typename string) bool { return typename == wire.CancelType }

// mostCancels bounds the entries of Cancels. The third one changes nothing already.
const mostCancels = 1000

func (a *address) takeCancel(m statefun.Message) error {
	var cancel wire.Cancel
	if err := json.Unmarshal(m.Bytes(), &cancel); err != nil {
		return invalid(fmt.Errorf("read the Cancel: %w", err))
	}
	if !cancel.Force {
		if err := a.giveUpProbe(); err != nil {
			return err
		}
	}
	switch {
	case a.j == nil:
		return a.cancelWithoutRun(cancel.Number > 0)
	case cancel.Force && a.from.isWeb():
		a.fail(a.from, "a web client cannot end a run by force, because nothing would be undone", statusForbidden)
		return nil
	case cancel.Force:
		a.conclude(wire.Cancelled, nil, &Error{reason: "it was ended by force"})
		a.tell(a.asker(), nil)
		return nil
	}
	if err := a.resume(); err != nil {
		return err
	}
	a.tell(a.asker(), nil)
	if r := a.run; r.cancels < cmp.Or(cancel.Number, mostCancels) && r.cancels < mostCancels { // A repeat has the same number.
		return a.finish(a.j.add(&entry{Name: numbered(kindCancel, r.cancels+1), Turn: r.turn}), a.at, nil)
	}
	return nil
}

// cancelWithoutRun keeps a Cancel that may have overtaken its start. Whoever waits for a reply is told
// that there is no run instead.
func (a *address) cancelWithoutRun(isNumbered bool) error {
	last, err := a.lastEnd()
	switch {
	case err != nil, isNumbered && a.from == nil: // An operator has meant a run that has ended since.
		return err
	case last != nil && last.State == wire.Cancelled && isNumbered:
		a.tell(a.asker(), nil)
	case last != nil:
		a.fail(a.asker(), wire.ReasonEnded, statusConflict)
		if last.State == wire.Failed { // A Retry must not pass the Cancel by.
			return a.amendHistory(func(h *journal) { h.End.Cancel = true })
		}
	case a.asker() != nil:
		a.fail(a.asker(), wire.ReasonNoRun, statusNotFound)
	case a.box.oldest(isCancel) == nil:
		a.box.open(a.id).put(&packed{Type: wire.CancelType, Value: []byte("{}")}, nil, true)
	}
	return nil
}

// takeOutcome ends or restarts a run whose code has ended.
func (a *address) takeOutcome() error {
	if !a.run.forgetTakenBack() { // Otherwise the code no longer fits the journal.
		if err := a.verify(); err != nil {
			return err
		}
	}
	switch j, o := a.j, a.run.outcome; {
	case o.restart != nil:
		a.stopCode()
		return a.begin(&journal{
			Run: digest(j.Run, 12), First: cmp.Or(j.First, j.Run), Asked: j.Asked, Start: o.restart, Waiting: j.Waiting, Callers: j.Callers,
			Epoch: j.Epoch, Anew: j.Anew, Alike: j.Alike,
		})
	case o.err == nil:
		a.conclude(wire.Done, o.result, nil)
	case o.err.Is(ErrCancelled) && a.run.cancels > 0:
		// Without the code, a caller does not take the error for that of its own Cancel.
		a.conclude(wire.Cancelled, nil, &Error{reason: o.err.reason, cause: o.err.cause})
	default:
		a.conclude(wire.Failed, nil, o.err)
	}
	return nil
}

// stopCode ends the goroutine and the timers of the run.
func (a *address) stopCode() {
	_ = a.Close() // It cannot fail.
	for _, e := range a.j.Steps {
		if e.Due != 0 && e.isOpen() {
			a.ctx.Cancel(a.j.key(e))
		}
	}
}

// longestListedReason is what the list of runs keeps of a reason.
const longestListedReason = 1000

// nobodyWaits is a chain without addresses. It replaces that of a child which has ended. A replay still has
// to know that the run is a child, because a child that fails waits for its attempts.
const nobodyWaits = " "

// conclude ends the run, and tells those who wait. Failure is nil if the run is done.
func (a *address) conclude(state string, result *packed, failure *Error) {
	j := a.j
	e := &ended{State: state, At: a.at, Asked: j.Asked, Alike: j.Alike, Result: result, Unread: a.box.count(), Run: j.Run, First: j.First, Anew: j.Anew}
	if r := a.run; r != nil { // A reply has the time of its cause, which can lie before a later signal.
		e.At, e.Shown, e.Cancel = max(a.at, r.now), r.shownJSON(), r.cancels > 0 && state != wire.Cancelled
	}
	end := &wire.End{
		Run: j.Run, First: j.First, Epoch: j.Epoch, State: state, Version: strconv.Itoa(j.version()), Steps: len(j.Steps),
		Began: j.Began, At: e.At, Cancel: e.Cancel, Step: j.lastStep(failure),
	}
	isForced := (a.run == nil || a.run.outcome == nil) && len(j.Steps) > 0
	if isForRetry := (state == wire.Failed || isForced) && a.damage == nil; !isForRetry && !a.DropsUntaken {
		a.giveUpSignals(runHasEnded, a.box.Signals...)
		a.box = inbox{}
	}
	a.stopCode()
	callers := j.Callers
	if failure != nil {
		e.Result, end.Reason = packFailure(failure.reason), cutText(failure.reason, longestListedReason)
		if len(failure.codes) > 0 {
			e.Failure = failure.pack("")
		}
	}
	if failure != nil && a.damage == nil {
		j.markUndoing(failure.cause)
		j.Callers, j.End = nil, end
		if j.Waiting != "" {
			j.Waiting = nobodyWaits
		}
		j.Unread, j.Ahead, j.Round = a.box.Signals, len(a.box.Signals), a.box.onlyOverflow()
		a.setHistory(j)
	}
	a.j, a.damage, a.status, a.box, a.end, a.ends = nil, nil, nil, inbox{}, e, append(a.ends, end)
	for _, c := range callers {
		a.tellEnd(c, e)
	}
}

// lastStep returns the name of the step from which a retry goes on.
func (j *journal) lastStep(failure *Error) string {
	if failure != nil && failure.cause != nil {
		return failure.cause.Name
	}
	for _, e := range slices.Backward(j.Steps) {
		// A run that was ended by force can go on from an open step without a loss.
		if failure == nil || e.isOpen() && !e.isOneWay() {
			return e.Name
		}
	}
	return ""
}

// markUndoing marks the steps behind the failure or a Cancel. The code may have undone earlier steps
// there without Undo, and a retry must not pass that by. A step that began before the code got the
// failure cannot depend on it.
func (j *journal) markUndoing(cause *entry) {
	cancel := math.MaxInt
	for _, e := range j.Steps {
		e.Undo = e.Undo || e.Turn >= cancel || cause != nil && cause.Done > 0 && e.Turn >= cause.Done && e.Index >= cause.raisedAt
		if e.Done > 0 && e.is(kindCancel) {
			cancel = min(cancel, e.Done)
		}
	}
}
