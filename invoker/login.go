package invoker

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/login"
)

// KindLogin is the kind of failure of a call for which the worker has no token, or whose token the server refuses twice. It is never the fault
// of a message: it opens the circuit at once.
const KindLogin = "login"

var (
	errNeedsLogin = errors.New("the server wants a token: add a document of the kind statefun-kafka.v1/login to the module, with this endpoint under for")
	errHasToken   = errors.New("the answer has the worker's token, which must not be stored: let the function leave it out of states and messages")
	errElsewhere  = errors.New("a redirect leads to another host, which gets no token and answers with status 401: set urlPathTemplate to that URL")
)

// attempt sends a request with the present token of the endpoint's log-in, if there is one.
func (c *Caller) attempt(ctx context.Context, t *target, request []byte, now, deadline time.Time) (Reply, *Error) {
	l := c.login.Login()
	if l == nil {
		reply, failure := c.follow(ctx, t, nil, request, now, deadline)
		if failure != nil && failure.Status == http.StatusUnauthorized {
			failure.Kind, failure.Err = KindLogin, fmt.Errorf("%w: %w", failure.Err, errNeedsLogin)
		}
		return reply, failure
	}
	return c.loggedIn(ctx, l, func(token *login.Token, waited time.Duration) (Reply, *Error) {
		return c.follow(ctx, t, token, request, time.Now(), deadline.Add(waited))
	})
}

// loggedIn sends with a token, and once more if the server refuses it. The wait for a token does not count for the time-outs of a call, or a slow
// token server would make messages fail.
func (c *Caller) loggedIn(ctx context.Context, l *login.Login, send func(*login.Token, time.Duration) (Reply, *Error)) (reply Reply, failure *Error) {
	err := l.Do(ctx, func(token *login.Token, waited time.Duration) (refused bool) {
		inDoubt := token.InDoubt()
		reply, failure = send(token, waited)
		if failure == nil && token.In(reply.Body) {
			c.bodies.dropped(reply.Body)
			reply, failure = Reply{}, &Error{Kind: KindMalformed, Err: errHasToken}
		}
		if failure == nil {
			return false
		}
		failure.hide(token)
		failure.loginWait = waited
		l.Answered(token, failure.Status)
		return failure.Kind == KindStatus && login.Refuses(failure.Status, inDoubt)
	})
	switch {
	case errors.Is(err, login.ErrRefused):
		return Reply{}, &Error{Kind: KindLogin, Status: failure.Status, URL: failure.URL, Err: fmt.Errorf("%w (%w)", err, failure.Err)}
	case err != nil:
		return Reply{}, &Error{Kind: KindLogin, Err: err}
	}
	return reply, failure
}

// hide takes a token out of a failure, because a server may repeat what it was sent.
func (e *Error) hide(token *login.Token) {
	e.Reason, e.URL = token.Hide(e.Reason), token.Hide(e.URL)
	if text := token.Hide(e.Err.Error()); text != e.Err.Error() {
		e.Err = errors.New(text)
	}
}

// dropped gives the room of an answer back that nobody will apply.
func (b *Bodies) dropped(answer []byte) {
	if b != nil {
		b.Applied(len(answer))
	}
}

// headers are the lines that differ from call to call.
func headers(ctx context.Context, token *login.Token) []byte {
	trace := traced(ctx).Header()
	if len(trace) == 0 {
		return token.Line()
	}
	return append(trace[:len(trace):len(trace)], token.Line()...)
}

// logIn gives the bundle the present token, and reports whether it can be sent. If not, its calls go by themselves, and wait for a token.
func (b *Bundle) logIn() bool {
	l := b.caller.login.Login()
	if l != nil {
		b.token = l.Ready()
	}
	return l == nil || b.token != nil
}

// screened takes the token out of an outcome. A call whose token was refused, or whose answer has the token, is made again by itself.
func (b *Bundle) screened(o Outcome) Outcome {
	switch failure := o.First.failure; {
	case failure != nil && login.Refuses(failure.Status, b.token.InDoubt()):
		o.First.failure = nil
	case failure != nil:
		failure.hide(b.token)
		b.caller.login.Login().Answered(b.token, failure.Status)
	case b.token.In(o.Body):
		b.caller.bodies.dropped(o.Body)
		return Outcome{Number: o.Number}
	}
	return o
}
