package invoker

import (
	"context"
	"time"
)

// An Inquiry finds out why a function fails that can be reached: it is another request, sent after each attempt that the function
// has answered with a failure. It is no attempt: neither the number of attempts nor the pauses, the metrics and the circuit know of it.
type Inquiry interface {
	// Inquiry returns the request; nil: there is nothing to find out.
	Inquiry() []byte
	// Explains reports whether the answer to it is what the call returns. Otherwise the call goes on.
	Explains(answer []byte) bool
}

// A withdrawer is an Inquiry whose owner can replace a failed request by a smaller one. Such a failure
// ends the call at once, and is held against neither the address nor the endpoint.
type withdrawer interface{ Withdraws(failure *Error) bool }

func isWithdrawn(q Inquiry, failure *Error) bool {
	owner, can := q.(withdrawer)
	return can && owner.Withdraws(failure)
}

func isWide(q Inquiry) bool {
	owner, can := q.(interface{ Widened() bool })
	return can && owner.Widened()
}

// A reviser is an Inquiry whose owner may have learned more of the messages since the last attempt.
type reviser interface{ Revised(last []byte) []byte }

func revised(q Inquiry, request []byte) []byte {
	if owner, can := q.(reviser); can {
		return owner.Revised(request)
	}
	return request
}

// inquiryTime is how long an inquiry may take, which needs no work of the function.
const inquiryTime = 5 * time.Second

// inquire sends an inquiry once, and returns the answer if it explains the failure.
func (c *Caller) inquire(ctx context.Context, t *target, q Inquiry, deadline time.Time) (answer Reply, explains bool) {
	if q == nil {
		return Reply{}, false
	}
	request, now := q.Inquiry(), time.Now()
	if request == nil {
		return Reply{}, false
	}
	answer, failure := c.attempt(ctx, t, request, now, earlier(now.Add(inquiryTime), deadline))
	if failure != nil {
		return Reply{}, false
	}
	explains = q.Explains(answer.Body)
	if !explains {
		c.bodies.dropped(answer.Body)
	}
	return answer, explains
}

// answered tells a failure that the function, or its process, has caused itself. Time-outs and statuses that ask for less do not
// count: more requests would make them worse.
func (e *Error) answered() bool {
	switch e.Kind {
	case KindStatus:
		return !e.TooMany && e.Status != 503 && e.Status != 504
	case KindClosed, KindContentType, KindMalformed:
		return true
	}
	return false
}
