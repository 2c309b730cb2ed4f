package statefun

import (
	"errors"
	"io"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/sdkhooks"
	"github.com/statefun-kafka/statefun-kafka/internal/steps"
)

// This file has what the engine of workflows needs of this package.

// A stepsMark tells a Handler of the steps of a workflow, in the way of a batchMark.
type stepsMark struct {
	State
	steps []*steps.Step
}

func init() {
	steps.Of = func(handler any) *steps.Server { return handler.(*Handler).attempts }
	sdkhooks.StepsAsState = func(all []*steps.Step) any { return stepsMark{Value[bool]("steps"), all} }
	sdkhooks.Session = session
}

func session(context any) (shared *io.Closer, isLast bool) {
	ctx := context.(*Context)
	ctx.call.mu.Lock()
	defer ctx.call.mu.Unlock()
	w := ctx.call.work
	w.wide.refused = true // The states are written with the last message, so the call must know which one that is.
	return &w.session, ctx.turn == len(w.invocations)-len(w.wide.Invocations)-1
}

// addSteps lets the Handler serve the attempts of steps.
func (h *Handler) addSteps(all []*steps.Step) (err error) {
	for _, s := range all {
		if h.attempts == nil {
			h.attempts = &steps.Server{Logger: h.logger}
		}
		err = errors.Join(err, h.attempts.Add(s))
	}
	return err
}
