package deaths

import (
	"context"
	"encoding/json"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/steps"
)

// AdmitStep waits until the attempt of a step in process may begin, or ctx has ended. It returns either
// the report to give in place of the attempt, or a function to call afterwards. Any goroutine but the
// loop may call it.
func (g *Guard) AdmitStep(ctx context.Context, partition int32, run protocol.Address, body []byte) (instead *steps.Report, end func(hasReturned bool)) {
	var request steps.Request
	if !g.Watches() || json.Unmarshal(body, &request) != nil {
		return nil, func(bool) {}
	}
	decided := make(chan *steps.Report, 1)
	w := &Work{Partition: partition, Address: run, Step: request.Step + " " + request.Key, Messages: 1}
	w.Begin = func(int) bool {
		decided <- nil
		return ctx.Err() == nil
	}
	w.Postpone = func(why error, until time.Time) {
		decided <- new(steps.Busy("Busy: "+why.Error(), until.Sub(g.State.Now())))
	}
	w.Fail = func(why error) bool {
		g.Log.Error("an attempt of a step fails without being made", "address", run.String(), "step", w.Step, "error", why)
		decided <- &steps.Report{Error: why.Error()}
		return false // The next attempt has the same key.
	}
	g.State.Post(func() {
		if g.Passes(partition, run, w.Step) {
			decided <- nil
		} else {
			g.Ask(w)
		}
	})
	select {
	case instead = <-decided:
	case <-ctx.Done():
	case <-g.State.Done():
		instead = new(steps.Busy("Busy: "+errLeft.Error(), 0))
	}
	return instead, func(hasReturned bool) {
		g.State.Post(func() {
			if !w.began.IsZero() { // Otherwise it may still stand in line, and ends when Begin finds ctx done.
				g.End(w, hasReturned)
			}
		})
	}
}
