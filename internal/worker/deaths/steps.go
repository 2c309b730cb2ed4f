package deaths

import (
	"context"
	"encoding/json"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/steps"
)

// longestPause lets a postponed step ask again soon, because no operator can shorten its run's timer.
const longestPause = 10 * time.Second

// AdmitStep waits until the attempt of a step in process may begin, or ctx has ended. It returns either
// the report to give in place of the attempt, or a function to call afterwards. Any goroutine but the
// loop may call it.
func (g *Guard) AdmitStep(ctx context.Context, partition int32, run protocol.Address, body []byte) (instead *steps.Report, end func(hasReturned bool)) {
	var request steps.Request
	if !g.Watches() || json.Unmarshal(body, &request) != nil {
		return nil, func(bool) {}
	}
	w := &Work{Partition: partition, Address: run, Step: request.Step + " " + request.Key, Epoch: request.Epoch(), Messages: 1}
	refused, end := g.await(ctx, w)
	switch {
	case refused == nil:
		return nil, end
	case refused.isPostponed:
		return new(steps.Busy("Busy: "+refused.why.Error(), min(refused.wait, longestPause))), end
	}
	g.Log.Error("an attempt of a step fails without being made", "address", run.String(), "step", w.Step, "error", refused.why)
	return &steps.Report{Error: refused.why.Error()}, end
}
