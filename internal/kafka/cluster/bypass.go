package cluster

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/dial"
)

// bypassFrom is the latency from which a worker's periodic requests begin to form a queue.
const bypassFrom = 250 * time.Millisecond

// Bypass gives urgent questions connections of their own while brokers are slow. A broker handles one
// request of a connection at a time, so on the shared client each question would wait behind those of
// all periodic jobs. With quick brokers the shared client is better, because it needs no new log-in.
type Bypass struct{ shared, own *Group }

// NewBypass connects to no broker yet. The settings must be those of the group's client.
func NewBypass(ctx context.Context, shared *Group, settings kafka.Settings) (*Bypass, error) {
	known, err := shared.Cluster.Requests.RequestCachedMetadata(ctx, metadataOf(), 0)
	if err != nil {
		return nil, fmt.Errorf("read the cluster's brokers: %w", err)
	}
	seeds := settings.Brokers()
	for _, b := range known.Brokers { // the bootstrap broker may be down by the time of the first question
		seeds = append(seeds, net.JoinHostPort(b.Host, fmt.Sprint(b.Port)))
	}
	client, err := settings.Open(kgo.MetadataMaxAge(time.Hour)) // the questions read the metadata that they need
	if err != nil {
		return nil, err
	}
	if err := client.UpdateSeedBrokers(seeds...); err != nil {
		client.Close()
		return nil, fmt.Errorf("use the cluster's brokers as bootstrap addresses: %w", err)
	}
	own := *shared
	own.Cluster = New(client)
	return &Bypass{shared, &own}, nil
}

// Group returns the group with the client that the next question should use.
func (b *Bypass) Group() *Group {
	if _, slowest := dial.Latencies(b.shared.Cluster.Requests); slowest >= bypassFrom {
		return b.own
	}
	return b.shared
}

// Cluster returns the client that the next question should use.
func (b *Bypass) Cluster() *Client { return b.Group().Cluster }

// Close leaves the shared client open. The bypass may be nil.
func (b *Bypass) Close() {
	if b != nil {
		b.own.Cluster.Requests.Close()
	}
}
