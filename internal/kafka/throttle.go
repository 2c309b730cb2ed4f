package kafka

import (
	"context"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// These are the kinds of request that quotas treat differently. A broker does not say which quota is
// used up, so the request is the only hint.
const (
	ProduceRequests = "produce"
	FetchRequests   = "fetch"
	OtherRequests   = "other"
)

// Throttle says which requests a cluster holds back.
type Throttle struct {
	Cluster  string // its bootstrap addresses, joined by commas
	Requests string
}

// Throttles measures for how long brokers hold clients back because of quotas. No error shows that:
// a broker asks for a pause in its response, and the client waits before its next request.
type Throttles struct {
	mu        sync.Mutex
	pauses    map[throttledConn]time.Time // until when
	totals    map[Throttle]time.Duration
	countedAt time.Time
}

// throttledConn is a connection of a client, which has one to each broker for each kind of request.
type throttledConn struct {
	client   *throttleWatch
	broker   int32
	requests string
}

// NewThrottles returns a Throttles that has seen no pause yet.
func NewThrottles() *Throttles {
	return &Throttles{pauses: map[throttledConn]time.Time{}, totals: map[Throttle]time.Duration{}}
}

type throttlesKey struct{}

// WithThrottles returns a context for kgo.WithContext. The clients with that context report to t.
func WithThrottles(ctx context.Context, t *Throttles) context.Context {
	return context.WithValue(ctx, throttlesKey{}, t)
}

// Totals returns the time so far in which at least one connection was paused.
func (t *Throttles) Totals() map[Throttle]time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.count()
	return maps.Clone(t.totals)
}

// count brings the totals up to now. It must be called BEFORE a pause is added or removed.
func (t *Throttles) count() {
	now, longest := time.Now(), map[Throttle]time.Duration{}
	for conn, until := range t.pauses {
		of := Throttle{conn.client.cluster, conn.requests}
		longest[of] = max(longest[of], min(until.Sub(t.countedAt), now.Sub(t.countedAt)))
		if !until.After(now) {
			delete(t.pauses, conn)
		}
	}
	for of, paused := range longest {
		t.totals[of] += paused
	}
	t.countedAt = now
}

// throttleWatch is the hook by which one client reports to a Throttles.
type throttleWatch struct {
	to      *Throttles // nil: nobody wants to know
	cluster string
	longest time.Duration    // of a pause: by then the client has closed the idle connection, and asks again
	last    map[int32]string // the kind of each broker's latest response, which the hook for a throttle is not told
}

// OnNewClient implements kgo.HookNewClient.
func (w *throttleWatch) OnNewClient(client *kgo.Client) {
	w.to, _ = client.Context().Value(throttlesKey{}).(*Throttles)
	w.cluster = strings.Join(client.OptValue(kgo.SeedBrokers).([]string), ",")
	w.longest, w.last = 2*client.OptValue(kgo.ConnIdleTimeout).(time.Duration), map[int32]string{}
}

// OnBrokerE2E implements kgo.HookBrokerE2E. A response ends the pause before it.
func (w *throttleWatch) OnBrokerE2E(broker kgo.BrokerMetadata, key int16, result kgo.BrokerE2E) {
	if w.to == nil || result.Err() != nil {
		return
	}
	conn := throttledConn{w, broker.NodeID, OtherRequests}
	switch kmsg.Key(key) {
	case kmsg.Produce:
		conn.requests = ProduceRequests
	case kmsg.Fetch:
		conn.requests = FetchRequests
	}
	w.to.mu.Lock()
	defer w.to.mu.Unlock()
	w.last[broker.NodeID] = conn.requests
	if _, paused := w.to.pauses[conn]; paused {
		w.to.count()
		delete(w.to.pauses, conn)
	}
}

// OnBrokerThrottle implements kgo.HookBrokerThrottle.
func (w *throttleWatch) OnBrokerThrottle(broker kgo.BrokerMetadata, pause time.Duration, _ bool) {
	if w.to == nil {
		return
	}
	w.to.mu.Lock()
	defer w.to.mu.Unlock()
	w.to.count()
	w.to.pauses[throttledConn{w, broker.NodeID, w.last[broker.NodeID]}] = time.Now().Add(min(pause, w.longest))
}

// OnClientClosed implements kgo.HookClientClosed.
func (w *throttleWatch) OnClientClosed(*kgo.Client) {
	if w.to == nil {
		return
	}
	w.to.mu.Lock()
	defer w.to.mu.Unlock()
	w.to.count()
	maps.DeleteFunc(w.to.pauses, func(conn throttledConn, _ time.Time) bool { return conn.client == w })
}
