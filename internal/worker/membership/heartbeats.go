package membership

import (
	"net"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// silentSessions is how many session time-outs may pass without an answer to a heartbeat. By default that is more than the longest pause
// that brokers may ask for between two, 15 s, so that one dead broker among several is no outage.
const silentSessions = 3

// heartbeats notices an outage of the brokers under the consumer protocol, where the client repeats its heartbeats for ever and reports nothing.
type heartbeats struct {
	patience time.Duration // how long heartbeats may go unanswered
	listener Listener

	answeredAt atomic.Pointer[time.Time] // nil until the first answer, and always under the classic protocol
	outage     atomic.Pointer[error]     // nil while heartbeats are answered
}

// OnBrokerE2E is the client's hook for a request that has ended.
func (h *heartbeats) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, request kgo.BrokerE2E) {
	if key != int16(kmsg.ConsumerGroupHeartbeat) || request.Err() != nil {
		return
	}
	now := time.Now()
	h.answeredAt.Store(&now)
	if h.outage.Swap(nil) != nil {
		h.listener.Silent(h.silence)
	}
}

// OnBrokerConnect is the client's hook for an attempt to connect.
func (h *heartbeats) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	last := h.answeredAt.Load()
	if err != nil && last != nil && time.Since(*last) > h.patience && h.outage.Swap(&err) == nil {
		h.listener.Silent(h.silence)
	}
}

// silence returns why heartbeats are not answered at present, or nil.
func (h *heartbeats) silence() error {
	if err := h.outage.Load(); err != nil {
		return *err
	}
	return nil
}
