package embedded

import (
	"errors"

	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// blamesValue reports whether an error of a decoder says that the value can never be read. After
// other errors, such as that of a codec whose schema registry is down, it may be read later.
func blamesValue(err error) bool {
	_, invalid := errors.AsType[*statefun.InvalidMessageError](err)
	return invalid
}
