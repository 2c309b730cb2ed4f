package main

import (
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/proxy"
)

// peerRefuse lets a worker that lives refuse the connections of others, as something between them may do. They take it for dead
// and remove it from the group. Sometimes it does not reach the brokers either, and works on without knowing it.
func peerRefuse(h *hazard) {
	h.withWorker(func(f *fleet, s *slot) {
		d, alone := h.between(100*time.Millisecond, sessionTimeout), h.random.IntN(3) == 0
		h.note("%s for %v, cut off from the brokers: %v", s.name, d.Round(time.Millisecond), alone)
		if alone {
			defer h.run.cluster.disturb()()
			proxies := h.run.cluster.workerProxies[slices.Index(f.slots, s)]
			proxies.setNetwork(proxy.Vanishing)
			defer proxies.setNetwork(proxy.Working)
		}
		way := s.worker.peers
		way.refused.Store(true)
		way.Refuse()
		process.Pause(h.ctx, d)
		h.run.check(way.Accept())
	})
}

// peerCut keeps the others from a worker that lives, in silence. That is no proof of its death.
func peerCut(h *hazard) {
	h.withWorker(func(_ *fleet, s *slot) {
		w, name := h.silence()
		d, broken := h.between(time.Second, sessionTimeout+2*time.Second), h.random.IntN(2) == 0
		h.note("%s, %s for %v, connections broken before: %v", s.name, name, d.Round(time.Millisecond), broken)
		way := s.worker.peers
		way.Set(w)
		if broken {
			way.Break()
		}
		process.Pause(h.ctx, d)
		way.Set(proxy.Working)
	})
}
