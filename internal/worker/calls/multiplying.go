package calls

import (
	"fmt"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task/timers"
)

const (
	// multipliedBacklog is how many messages must wait for an address that multiplies its messages to be
	// reported. With fewer, it may just walk through a tree.
	multipliedBacklog = 100_000
	// reportMultiplyingFor is how long the report outlasts the last call that has multiplied messages.
	reportMultiplyingFor = time.Minute
)

// multiplying is the address with the largest backlog among those that answer their own messages with
// more of them. All its calls succeed, so nothing else shows it before the disk is full.
type multiplying struct {
	address     protocol.Address
	waiting     int
	since, seen time.Time
}

// note looks at a call that was applied.
func (m *multiplying) note(call *Call) {
	own := 0
	for i := range call.Effects.Messages {
		if call.Effects.Messages[i].Target == call.Target {
			own++
		}
	}
	if own <= call.Messages() {
		return
	}
	waiting := call.Task.Status(call.Target).Messages
	if waiting < multipliedBacklog || !timers.IsFrom(call.Target, call.Inputs[0]) {
		return
	}
	switch isOver := call.Ended.Sub(m.seen) >= reportMultiplyingFor; {
	case m.address == call.Target && !isOver:
		m.waiting, m.seen = waiting, call.Ended
	case isOver || waiting > m.waiting:
		*m = multiplying{call.Target, waiting, call.Ended, call.Ended}
	}
}

func (m *multiplying) hindrances() []control.Hindrance {
	if time.Since(m.seen) >= reportMultiplyingFor {
		return nil
	}
	return []control.Hindrance{{
		Kind: control.HindranceMultiplying, What: fmt.Sprintf("%.200s sends itself more messages than it processes", m.address), Since: new(m.since),
		Why:    fmt.Sprintf("%d messages wait for it", m.waiting),
		Advice: "If that has no end, pause the address and correct its function",
	}}
}
