package workflow

import (
	"bytes"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// Untaken looks at the argument of a message that a function sends to its own address. If that has
// UntakenHeader, it returns the reason, and the argument without headers, as it can be replayed.
func Untaken(argument []byte) (plain []byte, reason string) {
	if !bytes.Contains(argument, []byte(UntakenHeader)) {
		return nil, ""
	}
	typename, _, value, err := protocol.ParseTypedValue(argument)
	if err != nil {
		return nil, ""
	}
	return protocol.AppendTypedValue(nil, typename, value), string(protocol.MetadataValue(argument, UntakenHeader))
}
