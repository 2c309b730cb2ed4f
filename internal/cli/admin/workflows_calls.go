package admin

import (
	"context"
	"fmt"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// mostOpenCalls is for how many calls of a run workflows show looks at the called address.
const mostOpenCalls = 5

// printOpenCalls says what the addresses do whose replies a run waits for.
func (s *session) printOpenCalls(ctx context.Context, at protocol.Address, d *runDetails) {
	if d.Inputs > 0 { // The replies may be among them.
		return
	}
	shown := 0
	for i := range d.Steps {
		step := &d.Steps[i]
		called, err := parseAddress(wording.Address(step.Called()))
		if err == nil && step.State == workflow.StepWaiting && shown < mostOpenCalls {
			shown++
			fmt.Fprintf(s.Out, "\nStep %d waits for %s, %s\n", step.Number, wording.AddressWord(called.String()), s.describeCalled(ctx, at, called))
		}
	}
}

// describeCalled never says that no reply will come, because a function may keep a call and reply after any later message, as a lock does.
func (s *session) describeCalled(ctx context.Context, at, called protocol.Address) string {
	address, err := s.api.Address(ctx, called)
	if err != nil {
		return "whose status is unknown: " + cli.ExplainAPIError(err)
	}
	if address.Status != control.StatusIdle {
		return fmt.Sprintf("whose status is %s: %s", address.Status, s.nextCommand("address", wording.Address(called.String())))
	}
	switch run, err := s.readRun(ctx, called, withoutSteps); {
	case err != nil:
		return "whose states cannot be read: " + cli.ExplainAPIError(err)
	case run.Journal != nil:
		return "where a run is under way: " + s.nextCommand("workflows", "show", wording.Address(called.String()))
	}
	return "which is idle. Unless the call or its reply is on its way, only a later message can make it reply.\nIf none will, cancel the run: " +
		s.nextCommand("workflows", "cancel", wording.Address(at.String()))
}
