package statefun

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// This file lets a worker use the functions and types of its own process without a wire format.

// RecordDecoder returns a function that reads the value of a record as From reads the message with
// that value. Type.Decode has the stricter rules of states. If the value is at fault, the error has
// an *InvalidMessageError in its chain.
//
// It is for package embedded; may change.
func RecordDecoder[T any](t Type[T], log *slog.Logger) func([]byte) (T, error) {
	typename := []byte(t.name)
	_, isJSON := t.codec.(jsonCodec[T])
	return func(encoded []byte) (T, error) {
		value, err := t.From(Message{typename: typename, value: encoded, logger: log})
		if err != nil && isJSON { // From names the field, and only the other errors name the type.
			err = fmt.Errorf("decode %s: %w", t.name, err)
		}
		return value, err
	}
}

// InProcess returns Invoke for a worker in this process, and logs the warnings about declarations.
//
// It is for the packages sf and embedded; may change.
func InProcess(h *Handler) protocol.Function {
	h.warnOfDeclarations()
	return h.invokeInProcess
}

func (h *Handler) invokeInProcess(ctx context.Context, r *protocol.Request, a *protocol.Answer) error {
	w := h.work()
	defer h.release(w)
	w.reader, w.attempt, w.inProcess = r.Maps, ctx, true
	w.limit = limitOf(r.AnswerBytes)
	err := w.take(r)
	if err != nil {
		err = fmt.Errorf("%w: %w", errRequest, err)
	} else {
		err = h.run(ctx, w, r.Began)
	}
	if err != nil {
		return err // The worker logs it.
	}
	return w.handover.Deliver(a, &w.answer)
}
