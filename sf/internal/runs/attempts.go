package runs

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/steps"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// All attempts of a step share one entry of the journal, and the code sees only the last one. An open
// entry with Due waits for the end of a pause, and one without it for the answer to its request.

const (
	longestError = 300 // in the entry of a step that is tried again
	raisedAt     = "\nraised at "
	otherValue   = "its value has changed since its first attempt, whose outcome is unknown"
)

// takeAnswer ends a step, or begins the pause before its next attempt.
func (a *address) takeAnswer(m statefun.Message) error {
	answer, err := statefun.AnswerType.Decode(m.Bytes())
	if err != nil {
		return err
	}
	var tag string
	_ = json.Unmarshal(answer.Tag, &tag) // The answer to a Stop names no step.
	o, err := a.openStep(tag)
	if o == nil || o.step == nil || o.Due != 0 {
		return err
	}
	r, e, report := a.run, a.j.change(o.entry), steps.ReportIn(answer.Status, answer.Error, answer.Text, answer.Bytes)
	e.Took = report.Took
	if report.Value != nil {
		return a.finishInOrder(o, &packed{Type: wire.BareType, Value: compact(report.Value)})
	}
	pause, isBusy := report.Pause()
	if !isBusy {
		e.Failures++
		pause = o.step.pauseAfter(e.Failures)
	}
	switch {
	case report.Failure != nil:
		e.Error = ""
		return a.finishInOrder(o, &packed{Type: wire.FailureType, Value: compact(report.Failure)})
	case answer.Error == "too-large":
		return a.finishInOrder(o, o.giveUp(errUnstored, report.Error, ""))
	case o.isStopped && answer.Error == "ended": // An earlier owner of the partition may have made the request.
		return a.finishInOrder(o, o.giveUp(o.scope.over(), ErrCancelled.reason+", and its outcome is unknown", ""))
	case report.Stopped && o.scope.isOver(): // The server cannot tell a Cancel from a timeout.
		return a.finishInOrder(o, o.giveUp(o.scope.over(), o.scope.over().Error(), ""))
	case report.Final || e.Failures >= o.step.Attempts || r.isOver(o):
		return a.finishInOrder(o, o.giveUp(o.scope.over(), report.Error, report.Place))
	}
	e.Error, e.Round, e.Due, o.delay = cutText(report.Error, longestError), e.Round+1, a.at+pause.Milliseconds(), pause
	if report.Place != "" {
		e.Error += raisedAt + report.Place
	}
	r.schedule(a.ctx, o)
	return nil
}

// request makes the next attempt of a step, or the present one again.
func (a *address) request(o *Op) error {
	a.j.change(o.entry).Due = 0
	if o.hasOtherValue { // The key must not stand for two requests.
		return a.finish(o.entry, a.at, o.giveUp(nil, otherValue, ""))
	}
	o.send(a.ctx)
	o.isStopped = false
	if a.run.isOver(o) {
		l := a.lookup()
		l.suspects, a.run.hasInterruption = append(l.suspects, o), true
	}
	return nil
}

// isOver reports whether a step gets no further attempt.
func (r *run) isOver(o *Op) bool { return o.scope.isOver() || r.isFailing && !o.scope.undoes }

// wantsStop reports whether not even the present attempt of a step is wanted.
func (r *run) wantsStop(o *Op) bool {
	return o.scope.isOver() || r.isFailing && !o.scope.undoes && !o.scope.isShielded
}

// endAttempts deals with the steps that are over. A step between two attempts fails at once. Any other
// waits for its answer, so that no compensation overtakes it.
func (a *address) endAttempts() error {
	r := a.run
	r.hasInterruption = false
	for o := range a.lookup().mayBeOver() {
		switch {
		case r.outcome != nil || o.step == nil || !o.isOpen() || !r.isOver(o):
		case o.Due != 0:
			a.ctx.Cancel(a.j.key(o.entry))
			why, place, _ := strings.Cut(o.Error, raisedAt)
			if err := a.finish(o.entry, a.at, o.giveUp(o.scope.over(), why, place)); err != nil {
				return err
			}
		case !o.isStopped && r.wantsStop(o):
			a.stop(o)
		}
	}
	return nil
}

// stop has the worker withdraw a request that waits for its turn, or cancel a cancellable attempt.
func (a *address) stop(o *Op) {
	o.isStopped = true
	key := a.j.key(o.entry)
	request := statefun.RequestType.Of(statefun.Request{JSON: steps.Stop{Key: key, Tag: a.j.tag(o.entry)}, Key: key, Tag: ""})
	a.ctx.Egress(statefun.TypeName(o.step.Egress()), request.WithHeaders(statefun.Header{Key: wire.StopHeader, Value: []byte("1")}))
}

// giveUp returns the result of a step that gets no further attempt. That failure is the same as like
// for errors.Is.
func (o *Op) giveUp(like error, why, place string) *packed {
	failure := &Error{reason: fmt.Sprintf(wire.ReasonStepFailed, o.step.Name, cmp.Or(o.Failures, 1)) + why}
	if e, is := errors.AsType[*Error](like); is {
		failure.codes = e.codes
	}
	o.Error, o.Due = "", 0
	return failure.pack(place)
}
