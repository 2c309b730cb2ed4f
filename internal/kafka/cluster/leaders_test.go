package cluster

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/dial"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

const slowRequest = 1300 * time.Millisecond

// metadataRequests is a hook that counts them.
type metadataRequests struct{ atomic.Int32 }

func (m *metadataRequests) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kmsg.Metadata.Int16() {
		m.Add(1)
	}
}

// slowClient returns a client to which all brokers are slow, and which has kept the leaders of the topic log.
func slowClient(t *testing.T, brokers *kfake.Cluster) (*Client, *metadataRequests) {
	network, requests := memnet.Dial, &metadataRequests{}
	for _, address := range brokers.ListenAddrs() {
		lag := &memnet.Lag{Address: address}
		lag.Set(slowRequest)
		network = lag.Dial(network)
	}
	settings, err := kafka.NewSettings(brokers.ListenAddrs(), nil)
	if err != nil {
		t.Fatal(err)
	}
	client, err := settings.Open(virtual.ClientOptions(dial.Over(network), kgo.WithHooks(requests), kgo.MetadataMaxAge(time.Hour))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	c := New(client)
	for range 3 {
		if _, err := c.KnownEnds(t.Context(), []string{"log"}); err != nil {
			t.Fatal(err)
		}
	}
	requests.Store(0)
	return c, requests
}

func TestEndsCostOneRoundTripUntilTheLeadersChange(t *testing.T) {
	for name, size := range map[string]int{"one broker": 1, "three brokers": 3} {
		virtual.Subtest(t, name, func(t *testing.T) {
			brokers := clusterOf(t, size)
			c, metadata := slowClient(t, brokers)
			check := func(when string, partitions int, requests int32) {
				t.Helper()
				ends, err := c.KnownEnds(t.Context(), []string{"log"})
				if sent := metadata.Swap(0); err != nil || len(ends) != partitions || sent != requests {
					t.Errorf("%s: the ends are %v (%v), after %d requests for metadata", when, ends, err, sent)
				}
			}
			began := time.Now()
			check("at first", 1, 0)
			if took := time.Since(began); took >= 2*slowRequest {
				t.Errorf("the ends took %v", took)
			}
			brokers.ShufflePartitionLeaders()
			check("after an election", 1, 1)
			if _, err := kadm.NewClient(manualClient(t, brokers.ListenAddrs()[0])).CreatePartitions(t.Context(), 1, "log"); err != nil {
				t.Fatal(err)
			}
			check("with a new partition", 2, 1)
			check("at last", 2, 0)
		})
	}
}

func TestAKeptLeaderThatIsStaleIsNotBelieved(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		brokers := clusterOf(t, 1)
		stale := virtual.NewStaleBroker(t, brokers, "log")
		stale.Everywhere.Store(true)
		c, _ := slowClient(t, brokers)
		stale.Depose()
		if ends, missing := c.EndsOf(t.Context(), []module.TopicPartition{{Topic: "log"}}); len(ends) > 0 || len(missing) != 1 {
			t.Errorf("the ends are %v (%v)", ends, missing)
		}
	})
}
