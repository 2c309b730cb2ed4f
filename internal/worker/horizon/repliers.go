package horizon

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/horizon/topology"
)

// A timer waits for the replies to earlier messages. That is right for a deadline and wrong for a
// timeout, and only the program knows which it has. This file names the function that makes live
// timers late, so that its author can declare it. Nothing here changes when a timer fires.

const (
	// slowReply is how long a due timer may wait for a replier before that is reported.
	slowReply = time.Second
	// slowReplyShownFor is how long status names a replier after the last such wait.
	slowReplyShownFor = 10 * time.Minute
)

// slowRepliers has the ways back, from a replier to its asker, that have made timers late.
type slowRepliers []*slowReplier

type slowReplier struct {
	way
	advice      string
	longest     time.Duration
	since, last time.Time
}

func (list *slowRepliers) note(w way, waited time.Duration, now time.Time, a adviser, log *slog.Logger) {
	*list = slices.DeleteFunc(*list, func(r *slowReplier) bool { return r.isOver(now) })
	if i := slices.IndexFunc(*list, func(r *slowReplier) bool { return r.way == w }); i >= 0 {
		r := (*list)[i]
		r.longest, r.last = max(r.longest, waited), now
		return
	}
	advice := a.onSlowReply(w)
	*list = append(*list, &slowReplier{way: w, advice: advice, longest: waited, since: now.Add(-waited), last: now})
	log.Warn("timers are late, because they wait for a function that may reply",
		"function", w.to.String(), "waits_for", w.from.String(), "remedy", advice)
}

func (r *slowReplier) isOver(now time.Time) bool { return now.Sub(r.last) > slowReplyShownFor }

// delay reports whether a replier has just made the timers of a function late.
func (list slowRepliers) delay(fn protocol.TypeName, now time.Time) bool {
	return slices.ContainsFunc(list, func(r *slowReplier) bool { return r.to == fn && now.Sub(r.last) <= slowCycle })
}

func (list slowRepliers) notes(now time.Time) (notes []control.Note) {
	for _, r := range list {
		if !r.isOver(now) {
			notes = append(notes, control.Note{
				Kind: control.NoteSlowReply, What: fmt.Sprintf("timers of %s wait for %s", r.to, r.from), Since: r.since,
				Why: fmt.Sprintf("they were up to %v late, in case its messages lead to a reply", r.longest.Round(time.Second)), Advice: r.advice,
			})
		}
	}
	return notes
}

// watchRepliers is called in each step of the loop.
func (g *Gate) watchRepliers() {
	for _, a := range g.Askers {
		if named, declared := g.TimesOut[a.Function]; declared && len(named) == 0 {
			continue
		}
		// A wait that has begun with these tasks is the backlog of a stop or a failover.
		awaited, waited := g.waitOf(a)
		if waited > slowReply && g.now.Sub(g.resetAt) > waited+slowReply && !g.isBehind(g.lanes[g.Lane(a.Function)]) {
			g.ways.slow.note(way{from: awaited, to: a.Function}, waited, g.now, g.adviser, g.Log)
		}
	}
}

// replyWait is an unbroken wait of live timers for repliers, with backlogOrder: time.
type replyWait struct {
	since        time.Time
	replier      protocol.TypeName
	replierSince time.Time
}

// extend returns the length of the wait, or 0 if the replier has only just begun to hold it. When a
// slow function ends, each function behind it holds the watermark for a round trip.
func (w *replyWait) extend(replier protocol.TypeName, now time.Time) time.Duration {
	if w.replier != replier {
		*w = replyWait{cmp.Or(w.since, now), replier, now}
	}
	if now.Sub(w.replierSince) < 2*Margin {
		return 0
	}
	return now.Sub(w.since)
}

// awaitedFunction returns the replier whose messages hold a horizon, here or on another worker.
func (l *horizon) awaitedFunction() (none protocol.TypeName) {
	if l.through == nil {
		return none
	}
	return cmp.Or(l.through.slow, l.slowElsewhere)
}

// findSlowElsewhere returns the replier that an owner names whom the oldest proof awaits.
func (l *horizon) findSlowElsewhere(a *Answer) (none protocol.TypeName) {
	if l.through == nil || l.heldSince.IsZero() || len(l.proofs) == 0 {
		return none
	}
	for _, to := range l.proofs[0].committed {
		for _, fn := range l.through.repliers {
			if a.Read[to.TopicPartition].Entry(to.TopicPartition, l.through.heldBy(fn)) != "" {
				return fn
			}
		}
	}
	return none
}

// awaitedSender returns the function whose messages hold a watermark. A sender that only waits for
// its own watermark is not the cause. The search ends, because senders form no cycle.
func (l *watermark) awaitedSender() (none protocol.TypeName) {
	if l.proven == nil || l.proven.sender == nil {
		return none
	}
	sender := l.proven.sender
	if sender.records.open || sender.records.millis > l.millis+slowReply.Milliseconds() {
		return sender.Function
	}
	return sender.records.awaitedSender()
}

func (o *timeOrder) waitForReplier(a topology.Asker) (replier protocol.TypeName, waited time.Duration) {
	f := o.flows[o.Lane(a.Function)]
	isHeld, isLive := f.waitedAt.Equal(o.now) || !f.records.heldSince.IsZero(), f.timers.millis > o.resetAt.UnixMilli()
	replier = f.timers.awaitedSender()
	if !isHeld || !isLive || !slices.Contains(a.Repliers, replier) {
		f.replies = replyWait{}
		return replier, 0
	}
	return replier, min(f.replies.extend(replier, o.now), o.now.Sub(time.UnixMilli(f.timers.millis)))
}
