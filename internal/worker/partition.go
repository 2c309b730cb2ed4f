package worker

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/health"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/ownership"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/partitions"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/takeover"
)

// This file starts and ends partitions. Package ownership decides when, package restores fills the
// store, and package drain waits before a hand-over.
//
//	takeOver → runRestored → startPartition             a partition comes
//	drainForHandOver → release → finishRevokes          it leaves after a last commit
//	losePartitions                                      all leave without one

// takeOver starts to take over the given partitions, except those that already run, are being revoked or are in a take-over.
func (l *loop) takeOver(ids []int32) {
	ids = slices.DeleteFunc(slices.Clone(ids), func(id int32) bool {
		p := l.partitions.Get(id)
		return p != nil && p.Stage() != partitions.Restoring || l.restores.Takeovers.Of(id) != nil
	})
	if len(ids) == 0 || l.state.Stopping() {
		return
	}
	for _, id := range ids {
		l.partitions.Add(id)
	}
	l.restores.Takeovers.Begin(l.state.Epoch(), ids)
	l.restores.Standbys.Follow() // a standby must not follow a partition that is being taken over
	l.updateReadiness()
}

// dropTakeover gives up a partition that is being restored. The other partitions of its take-over start again in a new take-over.
func (l *loop) dropTakeover(id int32) {
	t := l.restores.Takeovers.Of(id)
	if t == nil {
		return
	}
	t.Cancel()
	l.restores.Takeovers.Remove(t)
	l.next.DropBarriersOf(t)
	l.partitions.Remove(id)
	l.takeOver(slices.DeleteFunc(slices.Clone(t.Partitions()), func(other int32) bool { return other == id }))
}

// runRestored starts the partitions of a take-over that has succeeded. The take-over may have been
// cancelled while its result was in the post.
func (l *loop) runRestored(t *takeover.Takeover) {
	if t.Cancelled() {
		return
	}
	l.restores.Takeovers.Remove(t)
	for _, id := range t.Partitions() {
		l.partitions.SetSources(l.partitions.Get(id), t.SourcesOf(id))
		l.recorder.TakenOver(id, t.Last(id))
		if err := l.startPartition(l.partitions.Get(id)); err != nil {
			l.state.Fail(err)
			return
		}
		l.health.stops.Resume(health.Partition(id))
	}
	l.messages.Reset()
	l.replaceReaders()
	l.events.Add(control.Event{Type: control.EventTakenOver, Partitions: t.Partitions(), Seconds: time.Since(t.Began).Seconds()})
	l.log.Info("partitions run", "partitions", t.Partitions(), "took", time.Since(t.Began).Round(time.Millisecond).String())
	l.updateReadiness()
}

// takeoverFailed stops the partition of a take-over. If there are several, each gets a take-over of its own, which shows whose error it was.
func (l *loop) takeoverFailed(t *takeover.Takeover, err error) {
	ids := t.Partitions()
	if t.Cancelled() || !l.state.Survives(fmt.Errorf("take over partitions %v: %w", ids, err), !l.state.Started()) {
		return
	}
	t.Cancel()
	l.restores.Takeovers.Remove(t)
	if len(ids) == 1 {
		l.health.stops.Stop(health.Partition(ids[0]), err, l.state.Now())
		return
	}
	l.log.Warn("a take-over has failed, its partitions are taken over one by one", "partitions", ids, "error", err)
	for _, id := range ids {
		l.takeOver([]int32{id})
	}
}

// startPartition builds a partition's task from the store, and makes the partition run.
func (l *loop) startPartition(p *partitions.Partition) error {
	position, _, err := l.opened.store.Position(p.ID())
	if err != nil {
		return err
	}
	stored := l.opened.store.Partition(p.ID())
	t := task.New(task.Config{
		Partition: p.ID(), Store: stored, Registry: l.states, Ready: l.addressReady, Held: l.readers.Budget.Add,
		MessagesInMemory: l.opened.config.Module.Application.Limits.InputsPerAddress, WebChanged: l.webChanged,
		Undeclared:        func(fn protocol.TypeName, state string) { warnOfUndeclared(l.log, fn, state) },
		FiredBeforeForget: warnOfFiredTimers(l.log, l.state),
	})
	from := partitions.Stored{Rows: stored, Position: position.Offset, Mailbox: l.opened.topics.Mailbox, TopicID: l.module.sources.TopicID}
	if err := l.partitions.Start(p, t, from, l.state.Now()); err != nil {
		return err
	}
	if err := l.deaths.Open(p.ID(), t.Rows); err != nil {
		return err
	}
	l.messages.Open(p.ID(), t, p.Mailbox())
	return l.partitions.Serve(l.state.Context(), p, l.outbox, stored)
}

// warnOfUndeclared gives operators the time to save the values of a state whose expiration was removed.
func warnOfUndeclared(log *slog.Logger, fn protocol.TypeName, state string) {
	log.Warn("a state has expired that no call has declared since the worker started; each value is deleted a day after its date",
		"function", fn.String(), "state", state,
		"advice", "to keep the values, declare the state without an expiration in every call: in Go, list it in Function.States")
}

// drainForHandOver begins to hand revoked partitions over. They run on during the drain, because the
// answers that it waits for must still be applied and committed.
func (l *loop) drainForHandOver(r *ownership.Revocation) {
	l.drains.ForHandOver(r.Partitions, r.HandedOver, func() { l.release(r) })
}

// release hands partitions over once they have had a last commit.
func (l *loop) release(r *ownership.Revocation) {
	l.events.Add(control.Event{Type: control.EventGivenAway, Partitions: slices.Sorted(slices.Values(r.Partitions))})
	for _, p := range r.Partitions {
		l.stopPartition(p)
	}
	l.owned.AwaitLastCommit(r)
	l.replaceReaders()
	l.finishRevokes()
}

// stopPartition ends the work of a partition that is being revoked: its calls are abandoned, and what it has
// applied goes into one more commit. A restoring partition has at most a barrier in flight, which finishRevokes waits for.
func (l *loop) stopPartition(id int32) {
	l.dropTakeover(id)
	p := l.partitions.Get(id)
	if p == nil {
		return
	}
	l.messages.Close(id)
	if p.Stage() == partitions.Running {
		l.deaths.Leave(id)
		l.partitions.Revoke(p)
		return
	}
	l.deaths.Close(id)
	l.partitions.Remove(p.ID())
}

// finishRevokes hands the revoked partitions over once two transactions have ended: the running one, and then one with the effects that were applied before the
// revocation. It is called again after each transaction.
func (l *loop) finishRevokes() {
	if len(l.owned.Revocations()) == 0 || l.committing != nil {
		return
	}
	if l.owned.BeginLastCommit() && l.next.Any() {
		l.cut()
		return
	}
	for _, r := range l.owned.Revocations() {
		for _, id := range r.Partitions {
			if p := l.partitions.Get(id); p != nil && p.Stage() == partitions.Revoking {
				l.closePartition(p)
			}
		}
	}
	l.owned.HandOver()
	kept := l.partitions.IDs()
	l.heedPauses()
	l.state.Spawn(func() { l.failures.Book.Keep(kept...) }) // off the loop, because there may be very many addresses
	l.restores.Standbys.Follow()
	l.updateReadiness()
}

// losePartitions drops every partition without a last commit, even those that the Kafka client still counts as assigned. Partitions that remain assigned are taken
// over again later.
func (l *loop) losePartitions(why string) {
	if l.partitions.Len() > 0 {
		l.log.Warn("all partitions are lost", "why", why)
		l.events.Add(control.Event{Type: control.EventLost, Partitions: l.partitions.IDs(), Error: why})
	}
	l.metrics.losses.Inc()
	l.dropUncommitted()
	if l.committing != nil {
		l.committing.partitionsLost = true // the commit keeps its producer; its late write to the store is a prefix of the changelog
	}
	for p := range l.partitions.All() {
		l.closePartition(p)
	}
	l.drains.LoseRequests()
	// A running transaction can still commit, because the worker may have stayed a member. Behind the
	// barrier of the next owner it would double its effects, so finishRevokes hands over at its end.
	if l.committing == nil {
		l.owned.HandOver()
	}
	l.replaceReaders()
	l.restores.Standbys.Follow()
	l.updateReadiness()
}

// takeOverAgain takes all partitions over again, because a reader found that the log of a source has changed, as it does by truncation. See
// internal/worker/takeover/truncation.go.
func (l *loop) takeOverAgain() {
	if l.state.Stopping() {
		return
	}
	l.losePartitions("the log of a source is not what it was")
	l.owned.TakeOverAll()
}

// ownTopicLost stops all partitions, whose take-overs then wait and say why. Any goroutine but the loop may call it.
func (l *loop) ownTopicLost(err error) {
	// The store has its last minutes in memory only, because the changelog has them. Now a kill would lose them.
	l.log.Error("all partitions stop", "error", errors.Join(err, l.opened.store.Flush()))
	l.state.Post(l.takeOverAgain)
}

// closePartition frees all that the worker holds of a partition. Its uncommitted rows are discarded,
// so a hand-over calls this only after the last commit.
func (l *loop) closePartition(p *partitions.Partition) {
	if p.Task() != nil {
		p.Task().Release()
	}
	p.Outbox().Close()
	l.messages.Drop(p.ID())
	l.deaths.Close(p.ID())
	l.partitions.Remove(p.ID())
}
