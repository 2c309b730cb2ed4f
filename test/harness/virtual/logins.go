package virtual

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// LimitLogins makes a cluster without SASL accept any PLAIN log-in, but only so many in a second. It
// refuses the others as Amazon MSK does.
func LimitLogins(c *kfake.Cluster, perSecond int) {
	c.ControlKey(kmsg.SASLHandshake.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		return r.ResponseKind(), nil, true
	})
	var accepted []time.Time
	c.ControlKey(kmsg.SASLAuthenticate.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		answer := r.ResponseKind().(*kmsg.SASLAuthenticateResponse)
		accepted = slices.DeleteFunc(accepted, func(at time.Time) bool { return time.Since(at) >= time.Second })
		if len(accepted) < perSecond {
			accepted = append(accepted, time.Now())
		} else {
			answer.ErrorCode, answer.ErrorMessage = kerr.SaslAuthenticationFailed.Code, new("[5f0c1e2a]: Too many connects")
		}
		return answer, nil, true
	})
}
