package dial

import (
	"bytes"
	"context"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
)

// With IAM, a broker of Amazon MSK limits the new connections in each second. It refuses the others
// with the error code of a wrong password, which franz-go never retries. Only the message tells the
// two apart. So the connection reads that message, and fails with an error that clients do retry.

const (
	// TooManyConnects is the broker's message. The error of such a connection repeats it.
	TooManyConnects = "Too many connects"
	// limitPeriod is the time over which the broker counts connections.
	limitPeriod = time.Second
	// loginBytes is how much of the response to a log-in is searched for the message.
	loginBytes = 512
)

// Limited reports whether a broker has refused a connection only because too many were opened at once.
func Limited(err error) bool { return err != nil && strings.Contains(err.Error(), TooManyConnects) }

type limitError struct{ address string }

// Error names the broker.
func (e limitError) Error() string {
	return "the broker at " + e.address + " limits the rate of new connections: " + TooManyConnects
}

// Temporary makes the client retry.
func (limitError) Temporary() bool { return true }

// Timeout completes net.Error, so that callers treat the error as that of a broken connection.
func (limitError) Timeout() bool { return false }

// closeIfLimited takes the next bytes of a response. If they refuse a log-in because of the limit, it
// closes the connection and returns why.
func (c *conn) closeIfLimited(part []byte) error {
	if !c.inLogin {
		return nil
	}
	c.login = append(c.login, part[:min(len(part), loginBytes-len(c.login))]...)
	if !bytes.Contains(c.login, []byte(TooManyConnects)) {
		return nil
	}
	c.broker.noteLimit()
	c.mu.Lock()
	defer c.mu.Unlock()
	_ = c.close(limitError{c.broker.address}) // the broker closes its end too
	return c.closed
}

func (b *broker) noteLimit() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if time.Since(b.limited) > time.Minute {
		b.log.Warn("a broker limits the rate of new connections, trying again more slowly", "broker", b.address, "error", TooManyConnects)
	}
	b.limited = time.Now()
}

// awaitLimit delays a dial after a refusal. The pause is random, so that the clients that were refused
// together do not come back together. It returns false if ctx is done first.
func (b *broker) awaitLimit(ctx context.Context) bool {
	b.mu.Lock()
	since := time.Since(b.limited)
	b.mu.Unlock()
	return since >= limitPeriod || backoff.Sleep(ctx, backoff.Jitter(limitPeriod, 0.25, 1.25)-since)
}
