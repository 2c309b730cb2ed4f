package statefun

import (
	"fmt"
	"log/slog"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/inprocess"
)

func init() {
	inprocess.DecoderOf = func(t any, log *slog.Logger) any {
		return t.(interface{ recordDecoder(*slog.Logger) any }).recordDecoder(log)
	}
}

// recordDecoder returns a function that reads the value of a record as From reads the message with that value.
func (t Type[T]) recordDecoder(log *slog.Logger) any {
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
