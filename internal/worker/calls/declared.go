package calls

import (
	"errors"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task/states"
)

// A function may be deployed again with another type of a state, while the worker goes on sending what the function declared before.
// The SDKs say what a function declares when a request lacks a state, BEFORE they call the function. So when a call fails over
// what may be such a change, the same request is sent without states. A function that works never sees one.

// mayDeclareAnew reports whether the function of a call may declare other states than it has. The states of a 2.x function are the
// module's, and a function in process changes with the worker.
func mayDeclareAnew(call *Call) bool {
	return call.Spec.Generation != protocol.Generation2 && !call.inProcess() && call.MayRenew()
}

// Doubt reports whether a call whose answer was refused has to be sent again, because the function may have been deployed anew with
// other states. If it was not, the call fails with the error.
func Doubt(call *Call, err error) bool {
	var retyped *states.Retyped
	return errors.As(err, &retyped) && mayDeclareAnew(call) && call.Doubt(err)
}

// declareAnew asks the function what it declares after a failure over a state. The error stays if that is nothing new.
func declareAnew(call *Call, state string, failure error) error {
	request, err := call.Ask(nil, call.Spec.Generation)
	if err != nil {
		return err
	}
	if call.body, err = call.remote().Call(attempts(call), call.Target, request, nil); err != nil {
		return err
	}
	if err := call.parse(); err != nil || !call.Answer.Incomplete {
		return err
	}
	call.Renews = call.Call.Renews(call.Answer.Missing, state)
	if !call.Renews {
		return failure
	}
	return nil
}

// An inquiry asks the same between the attempts of a call that the function answers with a failure, such as status 500: so the
// official SDKs for Python and JavaScript refuse a value of another type.
type inquiry Call

// Inquiry is invoker.Inquiry's.
func (q *inquiry) Inquiry() []byte {
	if q.Widened() || !mayDeclareAnew((*Call)(q)) {
		return nil
	}
	request, err := q.Ask(nil, q.Spec.Generation)
	if err != nil {
		return nil
	}
	return request
}

// Explains is invoker.Inquiry's. A function that no longer has any state has simply done its work.
func (q *inquiry) Explains(body []byte) bool {
	parsed, err := q.Spec.Generation.ParseAnswer(body)
	if err != nil {
		return false
	}
	q.Renews = parsed.Incomplete && q.Call.Renews(parsed.Missing, "")
	return q.Renews || !parsed.Incomplete
}
