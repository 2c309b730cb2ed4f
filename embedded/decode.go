package embedded

import (
	"errors"
	"log/slog"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/inprocess"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// decoderOf returns a function that decodes a value as [statefun.Type.From] decodes a message. So a
// route or a sink sees what a function would see.
func decoderOf[T any](t statefun.Type[T], log *slog.Logger) func([]byte) (T, error) {
	return inprocess.DecoderOf(t, log).(func([]byte) (T, error))
}

// blamesValue reports whether an error of a decoder says that the value can never be read. After
// other errors, such as that of a codec whose schema registry is down, it may be read later.
func blamesValue(err error) bool {
	_, invalid := errors.AsType[*statefun.InvalidMessageError](err)
	return invalid
}
