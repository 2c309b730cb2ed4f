package doctor

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/dial"
)

// This file deals with brokers that limit the rate of new connections.

// outwaits reports whether a question is asked again, because a broker limits new connections. The
// dialer makes the pause.
func outwaits(err error, began time.Time) bool {
	return dial.Limited(err) && time.Since(began) < askTimeout/2
}

// connectionLimit is the hook that remembers such a refusal, until a connection is accepted.
type connectionLimit struct{ refusal atomic.Pointer[error] }

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (l *connectionLimit) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if err == nil {
		l.refusal.Store(nil)
	} else if dial.Limited(err) {
		l.refusal.Store(&err)
	}
}

// explain replaces the time-out of a question by the refusal that has caused it.
func (l *connectionLimit) explain(err error) error {
	if refusal := l.refusal.Load(); refusal != nil && errors.Is(err, context.DeadlineExceeded) {
		return *refusal
	}
	return err
}
