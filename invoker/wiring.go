package invoker

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// A generated module has a digest of what its code declares, and a server sends the digest of its
// own code in the header Statefun-Wiring. The digest comes with each answer, because a separate
// request could reach another replica.

// A Reply is the answer to a call that has succeeded.
type Reply struct {
	Body []byte
	// OtherWiring says that the module was not generated from the code that has answered.
	OtherWiring bool
	// NoWiring says that OtherWiring is set only because the answer has no digest.
	NoWiring bool
}

// otherWiring reports whether an answer lacks the digest that the module has for the endpoint.
func (c *Caller) otherWiring(a *answer) bool {
	return c.endpoint.Wiring != "" && string(a.wiring) != c.endpoint.Wiring
}

// noWiring reports whether the module has a digest for the endpoint, and an answer has none.
func (c *Caller) noWiring(a *answer) bool { return c.otherWiring(a) && len(a.wiring) == 0 }

// BlamesMessage reports whether the status is one that a function gives to
// a message that it cannot process. Other statuses mostly come from a proxy, which has no digest.
func (e *Error) BlamesMessage() bool {
	return e.Status == http.StatusUnprocessableEntity || e.Status == http.StatusInternalServerError
}

// noteWiring marks a failure that other code than the module's has caused. The connection is not
// used again, because a new connection may reach a replica with the right code.
func (c *Caller) noteWiring(cn *conn, failure *Error) {
	if failure.BlamesMessage() && c.otherWiring(&cn.answer) {
		failure.OtherWiring, cn.answer.closes, cn.keep = true, true, false
		failure.NoWiring = c.noWiring(&cn.answer)
	}
}

const (
	declarationsRequest = `{"declarations":1}`
	declarationsTimeout = 5 * time.Second
)

var errNoDeclarations = errors.New("the server does not list its declarations, so its SDK is probably older than the module")

// Differences asks a server of the endpoint what its code declares, and returns how the module
// differs. A module that fits the endpoint's canary has no differences. No function is called.
// The endpoint must have a Wiring. Only Login and Dial of s are used.
func Differences(ctx context.Context, m *module.Module, e *module.Endpoint, s Shared) ([]string, error) {
	ask := func(at *module.Endpoint) ([]string, error) {
		listing, err := declarations(ctx, at, Shared{Login: s.Login, Dial: s.Dial})
		if err != nil {
			return nil, err
		}
		return m.Differences(e, listing)
	}
	found, err := ask(e)
	if len(found) > 0 && e.Canary != nil {
		if ofCanary, err := ask(e.CanaryEndpoint()); err == nil && len(ofCanary) == 0 {
			return nil, nil
		}
	}
	return found, err
}

// declarations makes one attempt on a new connection, so that each replica is asked in time.
func declarations(ctx context.Context, e *module.Endpoint, s Shared) ([]byte, error) {
	c, err := New(e, s)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	t, err := c.target(protocol.TypeName(e.Functions))
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, 2*declarationsTimeout) // This also bounds the wait for a token.
	defer cancel()
	now := time.Now()
	reply, failure := c.attempt(ctx, t, []byte(declarationsRequest), now, now.Add(declarationsTimeout))
	switch {
	case failure == nil:
		return reply.Body, nil
	case failure.Status == http.StatusBadRequest:
		return nil, errNoDeclarations
	}
	return nil, fmt.Errorf("ask for the declarations: %w", c.give(t, failure, 1))
}
