package kafka

import (
	"context"
	"errors"
	"io"
	"net"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/dial"
)

// Unreachable reports whether an error ends by itself when the brokers are back. Other errors need somebody to fix them.
func Unreachable(err error) bool {
	var network net.Error
	var broker *kerr.Error
	switch {
	case err == nil:
		return false
	case dial.Limited(err):
		return true
	case errors.As(err, &broker):
		return broker.Retriable
	case errors.As(err, &network), errors.Is(err, context.DeadlineExceeded), errors.Is(err, io.EOF), errors.Is(err, net.ErrClosed):
		return true
	}
	return kgo.IsRetryableBrokerErr(err) // the client's own errors, such as that for a connection that has died
}

// Denied reports whether the brokers have refused a request because the user lacks a right.
func Denied(err error) bool {
	return errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.GroupAuthorizationFailed) ||
		errors.Is(err, kerr.TransactionalIDAuthorizationFailed) || errors.Is(err, kerr.ClusterAuthorizationFailed)
}
