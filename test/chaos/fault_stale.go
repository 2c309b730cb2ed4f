package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/test/harness/proxy"
	"github.com/statefun-kafka/statefun-kafka/test/harness/timed"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// staleWait is how long a worker gets to become ready beside a stale broker. It need not: it may wait for a broker that knows more.
const staleWait = 10 * time.Second

// staleBroker cuts a broker off from the controller only. It goes on answering clients as the leader of logs that others have taken over, and
// no record is lost. The workers first get positions that the stale broker does not know, and then start through it.
func staleBroker(h *hazard) {
	h.withCluster(func(c *cluster) {
		h.withAll(func(_ *fleet, running []*slot) {
			id, topics := h.anyBroker(), []string{h.run.topic(timed.Payments), h.run.topic(timed.Narrow)}
			for _, in := range h.run.ingresses {
				topics = append(topics, in.Topic)
			}
			for _, own := range []string{"mailbox", "changelog"} {
				if h.random.IntN(3) == 0 {
					topics = append(topics, h.run.topic(own))
				}
			}
			h.place(ledBy(id, topics...))
			defer c.avoid(id)()
			defer c.controllerProxy.Intercept(func(r proxy.Request) bool {
				return !strings.HasSuffix(r.ClientID, fmt.Sprint(id)) // the client ids of a broker end with its node id
			})()
			h.run.check(c.awaitDeposed(h.ctx, id))
			h.note("broker %d believes that it still leads %v", id, topics)
			h.pause(time.Second, 4*time.Second)
			h.workWithout(running, id)
			h.restartThrough(running, id, false)
			h.restartThrough(running, id, true)
		})
	})
}

// workWithout keeps the workers from a broker until they have done further inputs, which they can only have from the true leaders.
func (h *hazard) workWithout(running []*slot, id int32) {
	const further = 200
	for _, s := range running {
		defer s.proxies[id-1].Intercept(func(proxy.Request) bool { return false })()
		s.proxies[id-1].Break()
	}
	before := h.run.entries.count()
	done, _ := wait.Poll(h.ctx, func() (int, bool) {
		n := h.run.entries.count() - before
		return n, n >= further
	})
	h.note("%d inputs were done without broker %d", done, id)
	h.pause(2*time.Second, 3*time.Second)
}

// restartThrough restarts the workers with one broker as their bootstrap address, and lets them work for a moment. Which broker a client asks
// for metadata later is a matter of chance; with only, the other brokers break the connection when they are asked.
func (h *hazard) restartThrough(running []*slot, id int32, only bool) {
	f := h.run.fleet
	for _, s := range running {
		f.kill(s)
	}
	for _, s := range running {
		for _, other := range others(h.run.cluster.ids(), id) {
			defer s.proxies[other-1].Intercept(func(r proxy.Request) bool { return !only || r.Key != kmsg.Metadata })()
		}
		s.brokers = s.proxies[id-1].Addr()
		f.start(s)
		s.brokers = s.proxies.addr()
	}
	ready := h.pauseUntil(staleWait, func() bool {
		return !slices.ContainsFunc(running, func(s *slot) bool { return s.running() && !s.worker.Ready() })
	})
	h.note("the workers have started through broker %d, and are ready: %v", id, ready)
	h.pause(time.Second, 3*time.Second)
}
