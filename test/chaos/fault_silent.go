package main

import (
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/proxy"
)

// How many probes a fault gets. Clients meet a silent broker by chance, and a slow leader every time.
const silentProbes, slowProbes = 8, 3

// silentBroker lets a broker that no worker needs stop answering clients, as behind a broken listener or
// firewall rule. The broker stays in the cluster's metadata, and in sync.
func silentBroker(h *hazard) {
	id := h.movableBroker()
	h.expectProgress(ledBy(id), silentProbes, func() func() { return h.mute(id) })
}

// slowBroker delays each request to a broker that the workers need. The only broker of a cluster is also
// the group's coordinator, so its delay must stay far below the session time-out.
func slowBroker(h *hazard) {
	id, delay := h.movableBroker(), h.between(100*time.Millisecond, 200*time.Millisecond)
	if h.run.cluster.kind.brokers > 1 {
		delay += time.Second
	}
	topic := h.anyOf(h.run.out, h.run.topic("changelog"), h.run.topic(probeTopic))
	h.expectProgress(ledBy(id, topic, h.run.topic(plainTopic)), slowProbes, func() func() {
		h.note("broker %d leads %s, and takes %v longer for each request", id, topic, delay.Round(time.Millisecond))
		return h.run.cluster.proxiesTo(id).intercept(func(proxy.Request) bool { return process.Pause(h.ctx, delay) })
	})
}

const kindSlowCluster = "cluster-slow"

// slowCluster delays each request to every broker, so that no quick broker can answer in the place
// of a slow one. Timers then depend on how many round trips a worker needs to learn the end offsets.
func slowCluster(h *hazard) {
	c, delay := h.run.cluster, h.between(1200*time.Millisecond, 1400*time.Millisecond)
	h.expectProgress(spread, slowProbes, func() func() {
		h.note("each request takes %v longer", delay.Round(time.Millisecond))
		all := append(slices.Concat(c.workerProxies...), c.operatorProxies...)
		return all.intercept(func(proxy.Request) bool { return process.Pause(h.ctx, delay) })
	})
}

// silentLeader is silentBroker for a broker that the workers need. Kafka elects no other leader, so work
// stands still while the metadata shows nothing wrong.
func silentLeader(h *hazard) {
	r, id := h.run, h.movableBroker()
	topic := h.anyOf(r.out, r.topic("changelog"), r.topic(probeTopic), offsetsTopic, transactionsTopic)
	h.withCluster(func(*cluster) {
		h.place(ledBy(id, topic))
		h.note("broker %d leads %s", id, topic)
		r.expectHealthy(h.ctx) // or the move of the leaders could be what status reports
		defer h.mute(id)()
		committed, _ := r.sendProbe(h.ctx)
		h.expectAlarm(committed)
	})
}

// mute keeps a broker from answering clients until end is called. The load still reaches the broker.
func (h *hazard) mute(id int32) (end func()) {
	proxies := h.run.cluster.proxiesTo(id)
	network, name := h.silence()
	h.note("broker %d is silent (%s)", id, name)
	proxies.setNetwork(network)
	return func() { proxies.setNetwork(proxy.Working) }
}

// movableBroker returns a broker that leads only what a placement gives it: the topics to cut never move.
func (h *hazard) movableBroker() int32 {
	ids := h.run.cluster.ids()
	if cut := h.run.cut; cut != nil {
		ids = slices.DeleteFunc(ids, func(id int32) bool { return slices.Contains(cut.brokers, id) })
	}
	return ids[h.random.IntN(len(ids))]
}

func (h *hazard) anyOf(topics ...string) string { return topics[h.random.IntN(len(topics))] }

// proxiesTo returns the proxies of all clients to one broker.
func (c *cluster) proxiesTo(id int32) brokerProxies {
	all := brokerProxies{c.operatorProxies[id-1]}
	for _, proxies := range c.workerProxies {
		all = append(all, proxies[id-1])
	}
	return all
}
