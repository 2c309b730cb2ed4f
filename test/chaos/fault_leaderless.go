package main

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/proxy"
)

const (
	// A transaction outlasts the short outage, and times out in the long one.
	shortOutage, longOutage = 5 * time.Second, 20 * time.Second
	// commitWait is how long a fault waits for a commit to fall on. Other faults may keep a worker from committing, so it then falls without.
	commitWait = 10 * time.Second
)

// leaderless returns the fault that leaves topics without a leader while the coordinator of transactions lives. A name that is not one of
// Kafka's own is the end of the name of an application's topic. There is a short and a long outage. Transactions are committed in one of them
// and aborted in the other, so the coordinator has markers of both kinds to deliver.
func leaderless(names ...string) func(*hazard) {
	return func(h *hazard) {
		var topics []string
		for _, name := range names {
			if name != offsetsTopic {
				name = h.run.topic(name)
			}
			topics = append(topics, name)
		}
		h.withCluster(func(*cluster) {
			id, commit := h.anyBroker(), h.random.IntN(2) == 0
			for _, d := range []time.Duration{shortOutage, longOutage} {
				h.withWorker(func(f *fleet, s *slot) {
					h.place(onlyOn(id, topics...))
					h.endWithoutLeader(s, id, d, commit, h.holdCommitTo(s, topics))
					// A worker takes turns with its transactional ids, so either may be the one whose next transaction is aborted.
					end := h.holdCommits(s, h.random.IntN(transactionsOfWorker))
					f.kill(s)
					end(false)
					f.start(s)
					h.note("killed %s", s.name)
				})
				commit = !commit
				h.pause(200*time.Millisecond, time.Second) // another fault may be waiting for the worker
			}
		})
	}
}

// onlyOn leaves the topics one replica, on a broker that leads nothing else.
func onlyOn(id int32, topics ...string) placement {
	return func(tp topicPartition, all []int32) []int32 {
		if slices.Contains(topics, tp.topic) {
			return []int32{id}
		}
		return ledBy(id)(tp, all)
	}
}

// endWithoutLeader freezes a broker while a commit of the worker is held back. The transaction ends while the broker's
// partitions have no leader: by its commit, by its time-out, or because the worker is killed and its successor fences it.
func (h *hazard) endWithoutLeader(s *slot, id int32, d time.Duration, commit bool, end func(arrive bool)) {
	c, f := h.run.cluster, h.run.fleet
	defer end(false)
	h.run.check(c.stall(id, func() {
		h.run.check(c.awaitDeposed(h.ctx, id))
		h.note("the partitions of broker %d have no leader for %v; the commit of %s arrives: %v", id, d, s.name, commit)
		switch {
		case commit:
			process.Pause(h.ctx, time.Second/2) // the coordinator may hear of it after the broker that the suite has asked
			end(true)
		case d == shortOutage:
			f.kill(s)
			end(false)
			f.start(s)
		}
		process.Pause(h.ctx, d)
	}))
}

// holdCommitTo is holdCommits for a transaction that has written to one of the topics, if there is one among the next few. None writes to an ingress.
func (h *hazard) holdCommitTo(s *slot, topics []string) (end func(arrive bool)) {
	for tries := 6; ; tries-- {
		end = h.holdCommits(s, 0)
		described, err := h.run.cluster.admin.DescribeTransactions(h.ctx)
		open, writing := 0, 0
		for id, t := range described {
			if t.State != "Ongoing" || !strings.HasPrefix(id, h.run.id+"-"+s.name+"-") {
				continue
			}
			open++
			if slices.ContainsFunc(topics, func(topic string) bool { return len(t.Topics[topic]) > 0 }) {
				writing++
			}
		}
		if writing == open || tries == 1 { // the commit may be that of either of two transactions
			h.note("%d of %d open transactions of %s have written to %v (%v)", writing, open, s.name, topics, err)
			return end
		}
		end(true)
	}
}

// holdCommits lets some EndTxn requests of a worker pass, holds back all further ones, and returns when it has the first of those. The first
// call of end says whether they arrive.
func (h *hazard) holdCommits(s *slot, passing int) (end func(arrive bool)) {
	var seen atomic.Int64
	decided, pass := make(chan struct{}), false
	remove := s.proxies.intercept(func(r proxy.Request) bool {
		if r.Key != kmsg.EndTxn || seen.Add(1) <= int64(passing) {
			return true
		}
		<-decided
		return pass
	})
	held := h.pauseUntil(commitWait, func() bool { return seen.Load() > int64(passing) })
	h.note("a commit of %s is held back: %v", s.name, held)
	var once sync.Once
	return func(arrive bool) {
		once.Do(func() {
			remove()
			pass = arrive
			close(decided)
		})
	}
}

// coordinatorAway leaves the transactions without a coordinator, and lets a worker start meanwhile.
func coordinatorAway(h *hazard) {
	h.withCluster(func(c *cluster) {
		h.withWorker(func(f *fleet, s *slot) {
			id := h.anyBroker()
			h.place(onlyOn(id, transactionsTopic))
			h.run.check(c.stall(id, func() {
				h.run.check(c.awaitDeposed(h.ctx, id))
				h.note("broker %d is away, and %s starts again", id, s.name)
				f.kill(s)
				f.start(s)
				process.Pause(h.ctx, longOutage)
			}))
		})
	})
}

// belowMinISR leaves the coordinators' broker as the only one in sync, so that it has writes that it cannot finish. When the others are back,
// one of them takes the coordinators over.
func belowMinISR(h *hazard) {
	h.withCluster(func(c *cluster) {
		id, d := h.anyBroker(), h.between(shortOutage, longOutage)
		away := others(c.ids(), id)
		h.place(func(_ topicPartition, all []int32) []int32 { return append([]int32{id}, others(all, id)...) })
		h.run.check(c.stall(away[0], func() {
			h.run.check(c.stall(away[1], func() {
				h.run.check(c.awaitAlone(h.ctx, id, offsetsTopic, transactionsTopic))
				h.note("broker %d alone is in sync for %v", id, d.Round(time.Millisecond))
				process.Pause(h.ctx, d)
			}))
		}))
		h.place(ledBy(away[0], offsetsTopic, transactionsTopic))
		h.note("broker %d has the coordinators", away[0])
		h.pause(time.Second, 3*time.Second)
	})
}
