package worker

import (
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/dispatch"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/failures"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/membership"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/operate"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/view"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// Control returns the worker as operators see it.
func (w *Worker) Control() *operate.Control { return w.control }

// operated is the worker for the requests of operators.
type operated struct{ w *runningWorker }

// Ask is operate.Loop's.
func (o operated) Ask(ctx context.Context, f func()) error {
	err := o.w.background.ask(ctx, f)
	if errors.Is(err, errNoLoop) {
		return control.ErrNotRunning
	}
	return err
}

// Ended is operate.Loop's.
func (o operated) Ended() <-chan struct{} { return o.w.background.done }

// Members is operate.Loop's.
func (o operated) Members(ctx context.Context) ([]membership.Peer, error) {
	return o.w.members.ask(ctx, o.w.askMembers)
}

// Group is operate.Loop's.
func (o operated) Group() *cluster.Group { return o.w.peers }

// View is operate.Loop's.
func (o operated) View(ctx context.Context, a protocol.Address) (view.State, error) {
	return o.w.view(ctx, a)
}

// Module is operate.Loop's.
func (o operated) Module() (*module.Module, time.Time) {
	used := o.w.module.now.Load()
	return used.Module, used.since
}

// PrepareModule is operate.Loop's.
func (o operated) PrepareModule(ctx context.Context, to *module.Module, changes []control.ModuleChange, dryRun bool) (operate.ModuleVersion, error) {
	v := &version{w: o.w, before: o.w.module.get(), after: to, changes: changes}
	err := v.prepare(ctx)
	if err == nil && !dryRun {
		v.prepareRecording(ctx)
	}
	return v, err
}

// PrepareAudit is operate.Loop's.
func (o operated) PrepareAudit(ctx context.Context) error { return o.w.held.Audit.Prepare(ctx) }

// Now is operate.InLoop's.
func (o operated) Now() time.Time { return o.w.now }

// Tick is operate.InLoop's.
func (o operated) Tick() { o.w.now = o.w.now.Add(max(time.Since(o.w.now), time.Microsecond)) }

// RecordsChanges is operate.InLoop's.
func (o operated) RecordsChanges(a protocol.Address) bool {
	return o.w.recorder.Wants(a, recording.Changed)
}

// Stopping is operate.InLoop's.
func (o operated) Stopping() bool { return o.w.end.stopping() }

// Owned is operate.InLoop's.
func (o operated) Owned(partition int32) (epoch any, err error) {
	p := o.w.partitions[partition]
	switch {
	case p != nil && p.stage == running:
		return p, nil
	case p != nil && p.stage == restoring, o.w.owned.assigned[partition] && p == nil:
		return nil, control.ErrRestoring
	}
	return nil, control.ErrNotOwned
}

// Task is operate.InLoop's.
func (o operated) Task(partition int32) *task.Task {
	if p := o.w.partitions[partition]; p != nil && p.stage == running {
		return p.task
	}
	return nil
}

// Tasks is operate.InLoop's.
func (o operated) Tasks() iter.Seq[*task.Task] { return o.w.partitions.tasks() }

// Partitions is operate.InLoop's.
func (o operated) Partitions() []operate.Partition {
	w := o.w
	list := make([]operate.Partition, 0, len(w.partitions))
	for _, id := range slices.Sorted(maps.Keys(w.partitions)) {
		p := w.partitions[id]
		one := operate.Partition{Task: p.task, Partition: control.Partition{Partition: id, Stage: p.stage.String(), TopicPartitions: w.owned.member.Grown()}}
		if t := w.takeovers.of(id); t != nil && t.Progress() != nil {
			one.Restore = &control.Restore{Rows: t.Progress().Rows, SecondsLeft: t.Progress().Remaining.Seconds()}
		}
		if p.task != nil {
			one.HeldBack = w.held.Status(p.outbox)
		}
		list = append(list, one)
	}
	return list
}

// Standby is operate.InLoop's.
func (o operated) Standby() []int32 {
	if now := o.w.standbys.now; now != nil {
		return slices.Sorted(maps.Keys(now.wanted))
	}
	return nil
}

// Dispatcher is operate.InLoop's.
func (o operated) Dispatcher() *dispatch.Dispatcher { return o.w.dispatcher }

// Functions is operate.InLoop's.
func (o operated) Functions() iter.Seq[protocol.TypeName] { return maps.Keys(o.w.metrics.functions) }

// AbandonCall is operate.InLoop's.
func (o operated) AbandonCall(t *task.Task, a protocol.Address) {
	for call := range o.w.dispatcher.Calls() {
		if call.Target == a && t.Current(call.Call) {
			call.Abandon()
		}
	}
	t.AbandonCall(a)
}

// RetryFunction is operate.InLoop's.
func (o operated) RetryFunction(fn protocol.TypeName, dryRun bool) (addresses int) {
	return o.w.retryFunction(fn, dryRun)
}

// HeedPauses is operate.InLoop's.
func (o operated) HeedPauses() { o.w.heedPauses() }

// Hindrances is operate.InLoop's.
func (o operated) Hindrances() []control.Hindrance { return o.w.hindrances() }

// Backlog is operate.InLoop's.
func (o operated) Backlog() control.Waiting {
	return control.Waiting{Egresses: o.w.outbox.Backlog(), Clients: o.w.web.WaitingClients()}
}

// Full is operate.InLoop's. Answers leave room for changes, as they do for delayed messages.
func (o operated) Full() bool { return o.w.effects.fullForDue() }

// Commit is operate.InLoop's.
func (o operated) Commit(r *operate.Request) {
	o.w.effects.addRecord(r.Record)
	o.w.effects.requests = append(o.w.effects.requests, r)
}

// Send is operate.InLoop's.
func (o operated) Send(partition int32, e protocol.Envelope) {
	o.w.messages.Send(partition, e, o.w.now)
}

// Skipped is operate.InLoop's.
func (o operated) Skipped(t *task.Task, message task.Dropped, was failures.Address) {
	t.GiveUpWeb(&message.Envelope, o.w.now)
	d := &o.w.deadLetters
	d.addMessage(t.Partition, message.Target.Type, d.OfFailed(message, was, reason(errSkipped), errSkipped))
}

// retryFunction calls all failing addresses of a function again, those too whose calls wait between two attempts. A dry run only counts
// them.
func (w *runningWorker) retryFunction(fn protocol.TypeName, dryRun bool) (addresses int) {
	var waiting []*dispatch.Call
	for call := range w.dispatcher.Calls() {
		if _, failing := w.book.Of(call.Target); failing && call.Target.Type == fn && call.Task.Current(call.Call) {
			waiting = append(waiting, call)
		}
	}
	addresses = len(waiting)
	if dryRun {
		for t := range w.partitions.tasks() {
			addresses += t.FailingAddressesOf(fn)
		}
		return addresses
	}
	for _, call := range waiting {
		call.Narrow() // a call that is given up does not count as failed, so an impatient operator would always get the same batch
		call.Abandon()
		call.Task.AbandonCall(call.Target)
	}
	for t := range w.partitions.tasks() {
		addresses += t.RetryAll(fn)
	}
	return addresses
}

// heedPauses lets the dispatcher know which functions are paused in the partitions that run.
func (w *runningWorker) heedPauses() {
	paused := map[protocol.TypeName]bool{}
	for p := range w.partitions.running() {
		p.task.PausedFunctions(func(fn protocol.TypeName) { paused[fn] = true })
	}
	for fn := range w.paused {
		if !paused[fn] {
			w.dispatcher.Pause(fn, false)
		}
	}
	for fn := range paused {
		w.dispatcher.Pause(fn, true)
	}
	w.paused = paused
	for fn := range w.services.holds { // which may have another endpoint by now
		w.dispatcher.Hold(fn, true)
	}
}
