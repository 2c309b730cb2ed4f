package worker

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/task/web"
	"github.com/statefun-kafka/statefun-kafka/internal/traces"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/backpressure"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/calls"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/commit"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/drain"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/heldback"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/httpin"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/httpout"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/lifecycle"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/operate"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/partitions"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/probes"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/runs"
)

// This file is the one place where features join the loop. Each function is a list of plain calls for
// one moment of the loop's work, with the reasons for their order. There is no list of hooks: it would
// hide the order, and cost an indirect call for each record.
//
// A feature has its state and its rules in a package of its own, is built in wiring.go, and is called
// from here.

// features are the owners that the loop calls only from this file. The rest of the loop need not know
// them, so a further one changes no file but this one and wiring.go.
type features struct {
	web          *httpin.Service
	control      *operate.Control
	runs         *runs.History
	held         *heldback.Set
	backpressure *backpressure.Senders
	probes       probes.Set
	paused       map[protocol.TypeName]bool // the paused functions, as the dispatcher knows them
}

// startWatchers starts the goroutines that run for as long as the loop does. Their order does not
// matter, because each of them reaches the loop only by posts.
func (l *loop) startWatchers() {
	running := l.state.Context()
	l.state.Spawn(func() { l.discoveries.Watch(running, l.opened.config.LookEvery) })
	l.state.Spawn(func() { l.features.probes.Declarations.Run(running) })
	l.state.Spawn(func() { l.features.probes.Ends.Run(running) })
	l.state.Spawn(func() { l.features.probes.OpenTransactions.Run(running) })
	l.state.Spawn(func() { l.features.probes.Stuck.Run(running) })
	l.state.Spawn(func() { l.committer.Run(l.state.Done()) })
	l.state.Spawn(func() { l.opened.self.Finisher.Sweep(running, l.opened.topics.Changelog, l.opened.self.Abandoned) })
	l.restores.Copies.Watch(running)
	if l.features.control.Connect() != nil {
		l.state.Spawn(func() { l.opened.watch.Run(running) })
	}
	for _, s := range l.discoveries.Dedicated {
		l.state.Spawn(func() { l.discoveries.WatchOther(running, s, l.opened.config.LookEvery) })
	}
}

// beforeTimers begins each step, and returns when the loop must wake for these features.
func (l *loop) beforeTimers() (again time.Time) {
	again = l.state.Now().Add(lifecycle.Idle)
	l.features.probes.Commits.Look(l.committing.forKafka())
	l.outbox.TakeSettled(l.next.Full) // Before Update, because the rows that it removes make room at HTTP egresses.
	l.features.backpressure.Update()
	if l.drains.Any() { // Before the dispatch, which asks the drains what they admit now. A drain that ends here may cut.
		l.drains.Advance()
		again = l.state.Now().Add(drain.Tick)
	}
	return again
}

// beforeCalls lets everybody add messages and changes before the step's dispatch and cut, so that none
// of them waits for a further step. It returns when the loop must wake for these features.
func (l *loop) beforeCalls() (again time.Time) {
	again = l.state.Now().Add(lifecycle.Idle)
	if at := l.owned.Retake(l.state.Now()); !at.IsZero() {
		again = lifecycle.Earlier(again, at)
	}
	if !l.state.Stopping() { // Each of these could add effects, and the last commit would never be the last.
		if err := l.housekeeping.Run(l.state.Now(), l.committing != nil); err != nil {
			l.state.Fail(err)
		}
		again = lifecycle.Earlier(again, l.housekeeping.WakeAt(l.state.Now()))
		again = lifecycle.Earlier(again, l.housekeeping.Maps.Sweep())
		l.opened.recorded.LookAfter(l.recorder, l.state)
		l.owned.NoticeSpare()
		l.housekeeping.Stopped.Retry()
	}
	l.features.control.Proceed() // Also in a stopping worker, which must answer those who wait.
	if l.features.web.Proceed() {
		again = l.state.Now()
	}
	return again
}

// observe ends each round of housekeeping. It has what costs too much for every step.
func (l *loop) observe() {
	l.health.reading.Look()
	l.health.logins.Look()
	l.health.gauges.measure()
	l.deaths.Forget()
}

// mayApply reports whether an answer is to be applied. If it is not, the answer has had no effect, and
// its call was handed on.
func (l *loop) mayApply(c *calls.Call) bool {
	if err := c.Check(&c.Effects); err != nil {
		err = fmt.Errorf("%w: %w", calls.ErrRefused, err)
		if calls.Doubt(c, err) {
			l.callAgain(c)
			return false
		}
		l.failures.Failed(c, err, l.state.Now())
		return false
	}
	return !l.features.backpressure.HoldRun(c) // After the check: an answer that is refused must fail now, and not wait for room first.
}

// beforeApply has all who need the messages of a call, their origins, or the state that the call saw.
// Call.Apply removes the messages and changes the state.
func (l *loop) beforeApply(c *calls.Call) {
	if l.recorder.Wants(c.Target, recording.Answered) {
		head := recording.Head{Outcome: recording.Answered, Generation: c.Spec.Generation, Time: l.state.Now(), Took: c.Ended.Sub(c.Began())}
		l.recorder.Add(c.Task, &c.Call.Call, head, c.Body())
	}
	l.next.CountAnswer(c)
	l.gate.Answered(&c.Call.Call, &c.Effects)
	l.rejections.Accepted(&c.Call.Call)
	l.rejections.KeepUntaken(c)
}

// afterApply has all who count an answer as a success, which is certain only now.
func (l *loop) afterApply(c *calls.Call, took latency) {
	if c.Trace != nil { // The span of the transaction links to that of the call.
		l.waiters.traced.Add(c.Trace.Recorded())
		c.Trace.End(l.state.Now(), nil)
	}
	if !l.failures.Book.IsEmpty() {
		l.events.FailingEnded(control.EventRecovered, l.failures.Book.Ended(c.Target))
	}
	l.health.progress.Answered(c.Target.Type, l.state.Now().Sub(c.Began()), l.state.Now())
	l.metrics.flows.answered(c)
	l.waiters.latencies = append(l.waiters.latencies, took)
}

// addEnds adds the runs that an answer has ended to the next transaction, and withdraws the steps of
// those that are not done. It follows the answer's own rows of the outbox, which may be such steps.
func (l *loop) addEnds(p *partitions.Partition, c *calls.Call) {
	for i := range c.Ends {
		if end := &c.Ends[i]; end.State != workflow.Done {
			p.Outbox().Withdraw(l.state.Now(), c.Target.ID, httpout.MarkOf(c.Target, end.Run, end.Epoch))
		}
		for _, r := range l.features.runs.Add(&l.waiters.ends, c.Target, &c.Ends[i], l.state.Now()) {
			l.next.AddRecord(r)
		}
	}
}

// waiters are all who wait for the outcome of a transaction. A cut takes them along, and an abort
// drops those of the next transaction. A new feature that waits for a commit adds a field here, and a
// line each to tellCommitted and tellAborted. If its clients must hear of a transaction that is never
// cut, it adds one to dropUncommitted too.
//
// A waiter causes no cut by itself: it must come with a row or a record. And a cut may wait for a
// backlog although rows have waiters, which is why webChanged tells txn.Next of its client.
type waiters struct {
	requests  []*operate.Request // operators are answered after either outcome
	web       []*web.Request     // web clients are answered only after a commit
	latencies []latency          // one for each applied call; the commit's goroutine observes them
	traced    traces.Calls       // the applied calls that are traced
	ends      runs.Batch         // the ends of runs are logged and counted only after a commit
}

// take hands the waiters over to a cut, or to an abort, and begins an empty list.
func (w *waiters) take() waiters {
	taken := *w
	*w = waiters{latencies: make([]latency, 0, len(taken.latencies))}
	return taken
}

// webChanged adds a changed web request to the next transaction, so that its client is told only after the commit.
func (l *loop) webChanged(r *web.Request, err error) {
	if err != nil {
		l.state.Fail(err)
		return
	}
	l.waiters.web = append(l.waiters.web, r)
	l.next.CountWebClient()
}

// settleRecording begins a new run of the recording if one is due, and extends the run to all partitions. No commit may be running.
func (l *loop) settleRecording() {
	if !l.next.Any() {
		l.recorder.Settle(l.state.Now())
	}
	if !l.state.Stopping() {
		l.recorder.Reach(l.partitions.TaskList())
	}
}

// atCut adds what features keep outside the tasks to a transaction. It follows the cut of the
// partitions, because calls are recorded only for partitions that are in the transaction.
func (l *loop) atCut(tx *cutTransaction) {
	tx.addRecorded(l.recorder)
	l.recorder.Settle(l.state.Now()) // Nothing is collected at this moment, so a new run of the recording may begin.
	tx.discoveries = l.discoveries.TakeCut()
}

// traceCommit traces a transaction that has ended, if it has effects of traced calls.
func (l *loop) traceCommit(tx *cutTransaction, err error) {
	if l.opened.config.Tracer == nil {
		return
	}
	c := traces.Commit{Calls: tx.traced, ID: tx.ID, Effects: tx.effectCount, Began: tx.CutAt, Ended: l.state.Now()}
	if err != nil {
		c.Failure = &traces.Failure{Kind: "aborted", Cause: err}
	}
	l.opened.config.Tracer.Commit(c)
}

// tellCommitted tells the waiters that their transaction is committed, and that its rows are in the
// store. That is true even if the partitions were lost meanwhile.
func (l *loop) tellCommitted(tx *cutTransaction) {
	l.features.runs.Committed(&tx.ends)
	close(tx.ended) // The next take-over or standby may write to the store.
	operate.EndAll(tx.requests, tx.ID, tx.CutAt, nil)
	l.features.web.Committed(tx.web)
	for i := range tx.Parts {
		l.features.web.Stored(tx.Parts[i].Rows)
	}
	if len(tx.requests)+len(tx.Letters) > 0 {
		l.state.Spawn(func() { l.events.Committed(tx.requests, tx.Letters) })
	}
	l.features.held.Committed(tx.Records, tx.Letters)
}

// afterCommit lets the work go on that depends on a commit. It is not called if the partitions were
// lost since the cut, because all of that work has ended with them.
func (l *loop) afterCommit(tx *cutTransaction) {
	l.recorder.Committed(tx.Recorded)
	for _, t := range tx.tasks {
		if l.partitions.Has(t) {
			t.Committed()
			l.partitions.Get(t.Partition).Outbox().Committed() // Only now may its rows be delivered.
		}
	}
	for _, b := range tx.Barriers {
		b.Committed()
	}
	for _, g := range tx.discoveries {
		l.discoveries.Committed(g)
	}
	l.deaths.Committed()                               // After the tasks, because it makes calls.
	l.messages.LearnEnds(l.state.Epoch(), tx.switches) // The end of a mailbox now lies behind the records of this transaction.
}

// tellAborted tells the waiters that their transaction has failed, also if the partitions were lost
// meanwhile. Web clients hear nothing here: they notice that their task is gone.
func (l *loop) tellAborted(tx *cutTransaction, err error) {
	l.health.stall.Failed(&tx.Transaction, err)
	close(tx.ended)
	operate.EndAll(tx.requests, tx.ID, tx.CutAt, errorForOperators(err))
	l.features.runs.Aborted(&tx.ends, err, l.state.Now())
	if errors.Is(err, commit.ErrRecording) {
		l.recorder.Refused(err, l.state.Now())
	}
}

// dropUncommitted is what an abort and a loss have in common. The effects collected since the cut
// depend on those of the failed transaction, and so do the calls that saw them. All partitions are
// affected, because an abort of only some would keep one half of a message between two partitions.
//
// The caller then replaces or closes the tasks and their outboxes, and calls replaceReaders, which also
// resets the gate and the paused functions. Nothing else is reset.
//
// Drains and the halved limits of a transaction survive. Held runs and searches of maps are not told:
// they notice later that their task no longer runs.
func (l *loop) dropUncommitted() {
	l.drains.WarnOfDrop()  // First, while the drains still know what they wait for.
	l.state.RenewEpoch()   // This cancels the calls in flight.
	l.failures.Book.Keep() // No address is failing any more, because the messages are read again.
	operate.EndAll(l.waiters.take().requests, "", time.Time{}, control.ErrNotWritten)
	l.next.Drop()
	l.recorder.Settle(l.state.Now()) // After Drop, because a new run begins only while nothing is collected.
	l.messages.Abort()
	l.deaths.Aborted()
	l.dispatcher.Forget()         // Its ready addresses belong to the old tasks. The new ones report theirs.
	l.restores.Takeovers.Cancel() // Their barriers were in the dropped transactions.
}

// beginStop follows the drain of a clean stop: it cancels readers, take-overs and calls. The effects
// that are already applied go into one more commit. The state changes first, so that replaceReaders
// starts no new reader.
func (l *loop) beginStop() {
	l.state.BeginLastCommit()
	l.health.readiness.Ready.Unready("stopping")
	for p := range l.partitions.Running() {
		l.deaths.Leave(p.ID())
	}
	l.next.DropBarriers()
	l.restores.Takeovers.Cancel()
	l.outbox.Stop()
	l.messages.Stop()
	l.replaceReaders()
	l.state.EndEpoch()
}

// updateReadiness is called whenever partitions have come or gone, or the group or a fault has
// changed. More than readiness depends on that.
func (l *loop) updateReadiness() {
	l.features.web.Moved() // Clients that wait at a partition that has left must ask its next owner.
	l.httpEgresses.SetShare(l.partitions.Len(), l.opened.plan.Partitions)
	l.health.readiness.Update()
}

// heedPauses tells the dispatcher which functions are paused in the running partitions. Pauses are
// stored in the partitions, so they come and go with them.
func (l *loop) heedPauses() {
	paused := map[protocol.TypeName]bool{}
	for p := range l.partitions.Running() {
		p.Task().FunctionPauses.Visit(func(fn protocol.TypeName) { paused[fn] = true })
	}
	for fn := range l.features.paused {
		if !paused[fn] {
			l.dispatcher.Pause(fn, false)
		}
	}
	for fn := range paused {
		l.dispatcher.Pause(fn, true)
	}
	l.features.paused = paused
	l.features.backpressure.HoldAgain()
}

// applyModule switches every part of the worker to a new version of the module, in one step. Logins,
// router and dispatcher come first, because the others ask them. Messages are rerouted and ingresses
// are added only when all parts have the new version.
func (l *loop) applyModule(v *moduleVersion) {
	l.endpoints.logins.Apply(v.after)
	l.endpoints.router.Replace(v.after)
	l.dispatcher.Replace(v.endpoints)
	l.dispatcher.SetLimits(v.after.Application.Limits)
	for i := range v.after.Endpoints {
		if e := &v.after.Endpoints[i]; e.Generation == protocol.Generation2 && len(l.states.States(protocol.TypeName(e.Functions))) == 0 {
			l.states.Declare(protocol.TypeName(e.Functions), e.States)
		}
	}
	expectFeatures(l.states, v.after)
	l.calls.SetModule(v.after)
	l.gate.UseModule(v.after)
	l.httpEgresses.Apply(v.after, v.routes)
	l.next.SetLimits(v.after.Application.Limits)
	l.readers.Module = v.after
	l.metrics.flows.expect(v.after)
	l.module.set(v.after)
	l.forgetMetrics(v)
	l.reroute(v)
	l.heedPauses()
	l.applyIngresses(v)
	l.applyRecording(v)
	if v.changesTimers() {
		l.replaceReaders()
	}
	if v.before.Application.StandbyReplicas != v.after.Application.StandbyReplicas {
		l.opened.member.Redistribute()
	}
	for _, c := range v.changes {
		l.log.Info("the module has changed", "change", c.String())
	}
}

// hindrances collects, for operators, everything that keeps the worker from its work. The status shows
// them in this order.
func (l *loop) hindrances() []control.Hindrance {
	name, now := l.opened.self.Name, l.state.Now()
	return slices.Concat(
		l.health.quotas.Hindrances(name),
		l.health.readiness.Hindrances(),
		l.features.probes.Declarations.Hindrances(),
		l.deaths.Hindrances(name),
		l.drains.Hindrances(),
		l.health.stops.Hindrances(name),
		l.discoveries.Hindrances(name, now),
		l.restores.Copies.Hindrances(),
		l.health.logins.Hindrances(),
		l.recorder.Hindrances(name),
		l.calls.Hindrances(),
		l.features.backpressure.Hindrances(),
		l.features.probes.Stuck.Findings.Hindrances(name),
		l.health.retries.Hindrances(name, now),
		l.features.probes.OpenTransactions.Findings.Hindrances(now),
		l.trials.Hindrances(),
		l.rejections.Hindrances(),
		l.health.reading.Hindrances(),
		l.health.progress.Hindrances(now),
		l.health.waits.SlowCalls(l.health.progress, l.failures.Book, now),
		l.health.waits.Hindrances(),
		l.features.web.Hindrances(name),
		l.gate.Hindrances(name),
	)
}
