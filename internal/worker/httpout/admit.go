package httpout

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/steps"
)

// AdmitStep is asked before each attempt of a step in this process, which may kill the process. It
// may wait. If it returns a report, the attempt is not made. Otherwise end follows the attempt.
type AdmitStep func(ctx context.Context, partition int32, run protocol.Address, body []byte) (instead *steps.Report, end func(hasReturned bool))

// send is Service.send, for an attempt that admit allows. Admit may be nil.
func (admit AdmitStep) send(ctx context.Context, s *Service, of *run, r *Request, with sending) (o outcome) {
	if with.step == nil || admit == nil || s.route.Load().client.inProcess == nil {
		return s.send(ctx, r, with)
	}
	instead, end := admit(ctx, of.partition, protocol.Address{Type: of.sender.function.name, ID: of.sender.id}, r.Body)
	defer func() { end(o.step.started && o.step.kind != stepLost && !o.canceled) }()
	switch {
	case with.step.withdrawn.Load():
		return withdrawnOutcome()
	case instead == nil:
		return s.send(ctx, r, with)
	}
	body, _ := json.Marshal(instead) // Only a step's own value could fail.
	o = outcome{status: http.StatusOK, headers: http.Header{"Content-Type": {"application/octet-stream"}}, body: body}
	o.readReport(false, with.own)
	return o
}
