package worker

import (
	"errors"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/traces"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/calls"
)

// errDropped ends the trace of a call whose answer nobody waits for any more.
var errDropped = errors.New("the answer came after the partition had moved, or after an abort: its messages are sent to the function again")

// traceFailed ends the part of a trace that a failed call has.
func traceFailed(a *calls.Answer, err error, now time.Time) {
	switch {
	case a.Trace == nil:
	case errors.Is(err, errDropped):
		a.Trace.End(now, &traces.Failure{Kind: "dropped", Cause: err})
	default:
		a.Trace.End(now, &traces.Failure{Kind: reason(err), Cause: err})
	}
}

// traceApplied ends the part of a trace that an applied call has, and lets the transaction link it.
func (w *runningWorker) traceApplied(a *calls.Answer) {
	if a.Trace != nil {
		w.effects.traced.Add(a.Trace.Recorded())
		a.Trace.End(w.now, nil)
	}
}

// traceCommit records a transaction that has ended, if it has effects of recorded calls.
func (w *runningWorker) traceCommit(tx *cutTransaction, err error) {
	if w.Tracer == nil {
		return
	}
	c := traces.Commit{Calls: tx.traced, ID: tx.ID, Effects: tx.effectCount, Began: tx.CutAt, Ended: w.now}
	if err != nil {
		c.Failure = &traces.Failure{Kind: "aborted", Cause: err}
	}
	w.Tracer.Commit(c)
}
