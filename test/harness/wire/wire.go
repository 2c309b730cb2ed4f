// Package wire lets a test write its function on the bytes of the protocol, so that it can run both in process and behind HTTP.
package wire

import (
	"context"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// A Function answers a ToFunction with a FromFunction.
type Function func(ctx context.Context, fn protocol.TypeName, request []byte) ([]byte, error)

// InProcess returns f as an invoker.Function.
func InProcess(f Function) func(context.Context, *protocol.Request, *protocol.Answer) error {
	return func(ctx context.Context, r *protocol.Request, a *protocol.Answer) error {
		request, err := protocol.Generation3.AppendRequest(nil, r.Target, r.States, r.Invocations)
		if err != nil {
			return err
		}
		body, err := f(ctx, r.Target.Type, request)
		if err != nil {
			return err
		}
		return protocol.ParseAnswerInto(a, protocol.Generation3, body)
	}
}
