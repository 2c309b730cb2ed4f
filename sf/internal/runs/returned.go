package runs

import (
	"errors"
	"fmt"
	"strings"
)

// checkReturn finds work that the code has asked for, and that its return would drop in silence.
func (r *run) checkReturn(err error) {
	_, restarts := errors.AsType[*restart](err)
	if r.restartAt != nil && !restarts && (err == nil || strings.Contains(err.Error(), new(restart).Error())) {
		r.blame(r.at(*r.restartAt, errors.New("the error of Restart is lost: let Run return it as it is, or wrapped with %w")))
	}
	if misplaced := r.misplacedUndo(""); misplaced != nil && r.isLive && (err == nil || restarts) {
		r.blame(misplaced)
	}
	if err != nil && !restarts || restarts && r.cancels > 0 {
		return
	}
	// The run is not done. But if it failed, it would undo work that has succeeded, so only the code can decide.
	if o := r.awaitRest(); o != nil {
		r.abortWith(r.at(nil, fmt.Errorf("%q is never awaited, and has failed (%s): "+
			"call its Get before Run returns, and ignore the error if its work may stay undone", o.Name, o.failure().reason)))
	}
}

// awaitRest waits for the steps that the code has never awaited, because the end of the run would end
// their attempts. It returns the first one that has failed, or nil. A step that is over has been given
// up, but for the others a Cancel now comes too late.
func (r *run) awaitRest() (failed *Op) {
	var rest []*Op
	for _, o := range r.ops {
		if o != nil && o.step != nil && !o.isAwaited && !r.isOver(o) {
			o.scope, rest = o.scope.WithoutCancel(), append(rest, o)
		}
	}
	for i, o := range rest {
		if r.isLive && !r.hasPassed(o.entry) { // A program without this format would find that the code has ended.
			r.j.raiseFormat(anewFormat)
		}
		r.later = rest[i+1:]
		r.wait([]*Op{o}, func() bool { return r.hasPassed(o.entry) })
		if failed == nil && o.hasFailed() {
			failed = o
		}
	}
	return failed
}
