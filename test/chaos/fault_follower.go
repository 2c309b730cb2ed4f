package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/proxy"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

const (
	kindFollower = "follower-behind"
	// nearBroker is the broker in the workers' rack.
	nearBroker int32 = 3
)

func rackOf(id int32) string { return fmt.Sprint("zone-", id) }

// addRacks lets consumers read from the follower in their rack, and lets brokers replicate through
// proxies. It must be called before the brokers start.
func (c *cluster) addRacks(nodes []realkafka.Options) (err error) {
	if c.replicaProxies, err = startProxies(mostWorkers+1, nodes, proxy.Filter{}); err != nil {
		return err
	}
	for i, node := range nodes {
		node.Properties["broker.rack"] = rackOf(int32(i + 1))
		node.Properties["replica.selector.class"] = "org.apache.kafka.common.replica.RackAwareReplicaSelector"
		node.Listeners[len(node.Listeners)-1].InterBroker = true
		node.Properties["replica.lag.time.max.ms"] = "4000" // writes wait so long for a follower
	}
	return nil
}

// followerBehind stops the replication to the follower from which the workers read. That follower
// goes on answering fetches, without records and without an error.
func followerBehind(h *hazard) {
	r := h.run
	h.withCluster(func(c *cluster) {
		h.place(ledBy(nearBroker))
		h.expectProbe()
		if !h.fetchesFrom(nearBroker) {
			r.fail(errors.New("no worker reads from the follower in its rack, so the fault would prove nothing"))
			return
		}
		defer c.replicaProxies.intercept(func(request proxy.Request) bool {
			replicates := strings.HasPrefix(request.ClientID, fmt.Sprintf("broker-%d-fetcher", nearBroker))
			if replicates {
				process.Pause(h.ctx, 500*time.Millisecond)
			}
			return !replicates
		})()
		h.note("broker %d no longer replicates", nearBroker)
		// The first probe can still reach the follower, by a fetch that was waiting at the leader.
		for range 2 {
			h.expectProbe()
		}
		r.check(c.converge(h.ctx, func(details map[topicPartition]kadm.PartitionDetail) (int, error) {
			for tp, p := range details {
				if tp.topic == r.topic(probeTopic) && !slices.Contains(p.ISR, nearBroker) {
					return 0, nil
				}
			}
			return 1, fmt.Errorf("broker %d is still in sync, so the fault has proven nothing", nearBroker)
		}))
		r.expectHealthy(h.ctx)
	})
}

// fetchesFrom reports whether a worker sends a further fetch to a broker.
func (h *hazard) fetchesFrom(id int32) bool {
	var fetched atomic.Bool
	defer h.run.cluster.proxiesTo(id).intercept(func(request proxy.Request) bool {
		if request.Key == kmsg.Fetch {
			fetched.Store(true)
		}
		return true
	})()
	return wait.Eventually(h.ctx, fetched.Load)
}

// expectProbe demands that a probe is committed and that its timers fire. A plain producer is no
// measure here: Kafka holds the first write to each partition until it has given up the follower.
func (h *hazard) expectProbe() {
	began := time.Now()
	committed, fired := h.run.sendProbe(h.ctx)
	switch {
	case !wait.Eventually(h.ctx, committed):
		h.run.violate("commit-gap", "under %s, records have waited for their commit for %v", h.kind, wait.Patience)
	case !wait.Eventually(h.ctx, fired):
		h.run.violate("timer-late", "under %s, timers have not fired for %v", h.kind, wait.Patience)
	default:
		h.note("a probe and its timers are done after %v", time.Since(began).Round(time.Millisecond))
	}
}
