package httpout

import (
	"context"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/login"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// send makes one attempt of a request, with the present token if the egress has a log-in.
//
// A failed log-in looks like a service that cannot be reached: nothing was carried out, so the attempt does not count, the function gets no
// answer, and a few in a row open the circuit. A single one does not, because some services answer 401 for one path only.
func (s *Service) send(ctx context.Context, r *Request, with sending) (o outcome) {
	route := s.route.Load()
	l := route.login.Login()
	if l == nil {
		return route.do(ctx, r, with)
	}
	err := l.Do(ctx, func(token *login.Token, _ time.Duration) (refused bool) {
		inDoubt := token.InDoubt()
		o = route.do(ctx, r, sending{with.own.with(token), with.trace, with.step})
		o.why = token.Hide(o.why)
		l.Answered(token, o.status)
		return login.Refuses(o.status, inDoubt) && !o.throttled
	})
	if err == nil {
		return o
	}
	if o.denied() {
		s.renew(with.own) // the service may want a header of the module beside the token
	}
	o = outcome{fault: faultConnection, unsent: true, noLogin: true, canceled: ctx.Err() != nil, why: err.Error()}
	if with.step != nil {
		o.step.kind = stepRefused
	}
	return o
}

// with returns the headers of the module together with a token.
func (own *ownHeaders) with(token *login.Token) *ownHeaders {
	var echoes []echo
	for _, recent := range token.Recent() {
		echoes = append(echoes, echo{recent.Secret, reachOf(recent.Value, true)})
	}
	list := append(slices.Clip(own.list), module.HTTPHeader{Name: token.Header, Value: token.Value})
	return &ownHeaders{list: list, secrets: own.secrets, echoes: append(echoes, own.echoes...)}
}
