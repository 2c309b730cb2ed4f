package worker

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

// heartbeats notices an outage of the brokers under the consumer protocol. There the client repeats its heartbeats for ever, and tells nobody.
type heartbeats struct {
	patience   time.Duration
	background *background
	owned      *ownership // is told in the loop

	answered atomic.Pointer[time.Time] // nil: never, as under the classic protocol
	away     atomic.Pointer[error]     // nil: they are answered
}

// OnBrokerE2E is kgo's hook for a request that has ended.
func (h *heartbeats) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, request kgo.BrokerE2E) {
	if key != int16(kmsg.ConsumerGroupHeartbeat) || request.Err() != nil {
		return
	}
	now := time.Now()
	h.answered.Store(&now)
	if h.away.Swap(nil) != nil {
		h.background.post(h.tell)
	}
}

// OnBrokerConnect is kgo's hook for an attempt to connect.
func (h *heartbeats) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	last := h.answered.Load()
	if err != nil && last != nil && time.Since(*last) > h.patience && h.away.Swap(&err) == nil {
		h.background.post(h.tell)
	}
}

// tell goes by what holds now, because the posts of the two hooks may overtake each other.
func (h *heartbeats) tell() {
	err := h.away.Load()
	h.owned.silent = err != nil
	if err != nil {
		h.owned.unreachable(*err)
	} else {
		h.owned.reached()
	}
}
