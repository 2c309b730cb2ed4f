package main

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// kindCut is the fault that a run has to prepare topics for.
const kindCut = "log-cut"

// mostCuts bounds the cuts of a run, each of which takes about half a minute. The second one falls on a log that was cut before.
const mostCuts = 2

// logCut makes a broker that lacks records the leader of ingress topics. One of the two that have a copy goes away, and the
// load goes on; then the other one goes, and the first comes back alone. The new records get the offsets of the lost ones.
func logCut(h *hazard) {
	l, c := h.run.cut, h.run.cluster
	if l.cuts.Add(1) > mostCuts {
		h.run.skipped(h.kind)
		return
	}
	c.away.Lock()
	defer c.away.Unlock()
	c.moving.Lock()
	defer c.moving.Unlock()
	defer c.disturb()()
	h.run.check(c.awaitInSync(h.ctx)) // a broker that another fault has just restarted may not be
	at := h.random.IntN(cutBrokers)
	stale, last := l.brokers[at], l.brokers[1-at]
	h.run.check(l.setUnclean(h.ctx, c, "true"))
	err := h.cut(stale, last)
	for _, id := range l.brokers {
		if ended(c.brokers.Broker(id).Done()) {
			h.run.check(c.restart(h.ctx, id))
		}
	}
	h.run.check(err)
	h.run.check(c.awaitInSync(h.ctx)) // or another fault would cut the logs while records are on their way
	h.run.check(l.setUnclean(h.ctx, c, "false"))
}

func (h *hazard) cut(stale, last int32) error {
	l, c := h.run.cut, h.run.cluster
	if err := c.brokers.Broker(stale).Kill(); err != nil {
		return err
	}
	if err := c.awaitAlone(h.ctx, last, l.topics...); err != nil {
		return err
	}
	h.note("broker %d is away, broker %d alone has what comes now", stale, last)
	h.pause(2*time.Second, 5*time.Second)
	if err := l.hold(h.ctx); err != nil {
		return err
	}
	if err := c.brokers.Broker(last).Kill(); err != nil {
		return err
	}
	h.pause(0, 2*time.Second)
	if err := c.brokers.Broker(stale).Restart(h.ctx); err != nil {
		return err
	}
	if err := c.awaitAlone(h.ctx, stale, l.topics...); err != nil {
		return err
	}
	h.note("broker %d leads without the records that broker %d has", stale, last)
	if err := l.release(); err != nil {
		return err
	}
	h.pause(time.Second, 4*time.Second)
	return nil
}

func ended(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	default:
		return false
	}
}

// setUnclean says whether a broker that is not in sync may lead the topics.
func (l *cutLogs) setUnclean(ctx context.Context, c *cluster, may string) error {
	return c.persist(ctx, func(ctx context.Context) error {
		answers, err := c.admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "unclean.leader.election.enable", Value: &may}}, l.topics...)
		for _, a := range answers {
			if err == nil {
				err = a.Err
			}
		}
		return err
	})
}
