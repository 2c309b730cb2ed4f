package calls

import (
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
)

// timeOfSent returns the time of the message at which a function has sent another. Our SDKs state
// it. For other SDKs, and where it makes no difference, it is the time of the call's first message.
func (c *Call) timeOfSent(argument []byte) int64 {
	first, latest := c.Times()
	if latest-first <= task.Precision {
		return first
	}
	stated, _ := protocol.StatedTime(argument)
	return min(max(stated, first), latest)
}
