package runs

import (
	"errors"
	"slices"
	"strings"

	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

// If a full journal has refused one of the steps of All, All fails in any case. So the other steps are
// taken back, as far as they have not left the call: the run fails at once, and leaves nothing half done.
//
// Each of them gets the result of a step for whose result there was no room. So a replay needs no rule for it.

const takenBack = wire.ReasonJournalFull + "it has no room for all steps of All, so this one has not begun. " +
	"Use Restart, or split the work among several workflows"

func (e *entry) isTakenBack() bool { return e.Left && e.Full }

// lacksRoom refuses a step of a full journal before its value is encoded. There may be millions of them.
func (r *run) lacksRoom(o *Op) bool {
	if r.size <= wire.JournalBytes {
		return false
	}
	err := r.refusal(o, "")
	if err != nil {
		r.refuse(o, err)
	}
	return err != nil
}

func (o *Op) hadNoRoom() bool {
	if o == nil || o.err == nil || o.scope.undoes { // A compensation does as much as it can.
		return false
	}
	e, is := errors.AsType[*Error](o.err)
	return is && strings.HasPrefix(e.reason, wire.ReasonJournalFull)
}

// takeBack gives the steps their results. Their effects see that, and send nothing.
func (r *run) takeBack(ops []*Op) {
	if !r.isLive || !slices.ContainsFunc(ops, (*Op).hadNoRoom) {
		return
	}
	for _, o := range ops {
		// A step is sent when the code waits, and the code goes on only in a later turn.
		if o.waitsForResult() && o.scope.run == r && o.asks() && o.Turn == r.turn && r.keys.hasAssigned(o.entry) {
			o.Left, o.Full, o.Done, o.At = true, true, r.turn+len(r.results)+1, r.now
			r.results = append(r.results, r.j.change(o.entry))
		}
	}
}

// forgetTakenBack removes the last entries of a run whose code has ended, if they were taken back. They
// would be megabytes of history that tell nothing. It reports whether there were any.
func (r *run) forgetTakenBack() bool {
	kept := r.j.Steps
	for last := r.turn + len(r.results); len(kept) > 0 && kept[len(kept)-1].isTakenBack() && kept[len(kept)-1].Done == last; last-- {
		kept = kept[:len(kept)-1]
	}
	if len(kept) == len(r.j.Steps) {
		return false
	}
	if failure := r.outcome.err; failure != nil && failure.cause != nil && failure.cause.Index >= len(kept) {
		r.outcome.err = failure.causedBy(nil)
		if len(kept) > 0 {
			r.outcome.err.cause = kept[len(kept)-1]
		}
	}
	r.j.Steps = kept
	return true
}

// firstUnsent returns the index from which on a cut before a turn has only steps that were taken back.
// The code has to begin these anew, or the retry would send them.
func (j *journal) firstUnsent(turn int) int {
	for i, e := range slices.Backward(j.Steps) {
		if e.Turn < turn && (!e.isTakenBack() || e.Done < turn) {
			return i + 1
		}
	}
	return 0
}
