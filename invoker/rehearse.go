package invoker

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/login"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// rehearsalHeader tells a function that its answer will have no effect, so that it can leave other systems alone.
const rehearsalHeader = "Statefun-Rehearsal: 1\r\n"

// Rehearse makes one attempt of a call whose answer is only looked at. The request has the header Statefun-Rehearsal, and is sent by itself.
// It follows no redirect, and the circuit does not learn of it. A request that was sent is not repeated on a new connection, which would hide a
// process that has ended. An error is an *Error.
func (c *Caller) Rehearse(ctx context.Context, fn protocol.TypeName, request []byte) ([]byte, error) {
	t, err := c.target(fn)
	if err != nil {
		return nil, &Error{Kind: KindURL, URL: c.endpoint.Shown(), Err: err}
	}
	marked, second := *t, bytes.IndexByte(t.head, '\n')+1
	marked.rehearsal = true
	marked.head = slices.Concat(t.head[:second], []byte(rehearsalHeader), t.head[second:])
	send := func(token *login.Token, _ time.Duration) (Reply, *Error) {
		now := time.Now()
		reply, failure, _ := c.send(ctx, &marked, token, request, now, now.Add(c.rules.call))
		return reply, failure
	}
	var reply Reply
	var failure *Error
	if l := c.login.Login(); l != nil {
		reply, failure = c.loggedIn(ctx, l, send)
	} else {
		reply, failure = send(nil, 0)
	}
	if failure != nil {
		return nil, c.give(t, failure, 1)
	}
	return reply.Body, nil
}
