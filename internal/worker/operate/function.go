package operate

import (
	"context"
	"fmt"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/router"
)

// ChangeFunction is control.Worker's.
func (c *Control) ChangeFunction(ctx context.Context, fn protocol.TypeName, change control.FunctionChange) (done control.Committed, err error) {
	if err := c.started(); err != nil {
		return done, err
	}
	var entry *control.AuditEntry
	if !change.DryRun {
		entry = &control.AuditEntry{Caller: change.Caller, From: change.From, Action: string(change.Action) + "-function", Function: fn.String()}
	}
	return c.commit(ctx, entry, &Request{
		free:  func() bool { return true },
		apply: func() (string, error) { return c.changeFunction(fn, &change) },
	})
}

func (c *Control) changeFunction(fn protocol.TypeName, o *control.FunctionChange) (done string, err error) {
	if _, served := c.app.Router.Endpoint(fn); !served && (o.Action != control.FunctionRetry || !hasSink(c.worker, fn)) {
		return "", fmt.Errorf("%w: no endpoint of the module serves %s", control.ErrNotFound, fn)
	}
	for _, p := range c.loop.Partitions() {
		if c.ownedNow(p.Partition.Partition) != nil { // one that is handed over would take no pause along
			return "", fmt.Errorf("partition %d: %w", p.Partition.Partition, control.ErrRestoring)
		}
	}
	if !o.DryRun {
		for t := range c.parts.Tasks {
			t.Rows.Touch() // as for a retry of one address: there may be no row to write
		}
	}
	switch o.Action {
	case control.FunctionPause, control.FunctionResume:
		return c.pauseFunction(fn, o)
	case control.FunctionRetry:
		retried := c.parts.Failures.RetryFunction(fn, o.DryRun, c.loop.Now()) + c.parts.RetrySuspects(fn, o.DryRun)
		return control.SayRetried(retried, fn), nil
	}
	return "", fmt.Errorf("%w: there is no action %q", control.ErrInvalid, o.Action)
}

func hasSink(w Worker, id protocol.TypeName) bool {
	m, _ := w.Module()
	return slices.ContainsFunc(m.Sinks, func(s module.Sink) bool { return s.ID == id })
}

// pauseFunction pauses or resumes a function in all partitions of this worker. It is no error if it was so before: a change may be
// repeated that only some of the workers have made.
func (c *Control) pauseFunction(fn protocol.TypeName, o *control.FunctionChange) (done string, err error) {
	paused := o.Action == control.FunctionPause
	done = map[bool]string{true: "paused %s, its messages are kept", false: "resumed %s"}[paused]
	if o.DryRun {
		return fmt.Sprintf(done, fn), nil
	}
	ids := router.IDs(c.app.Partitions)
	for t := range c.parts.Tasks {
		t.FunctionPauses.Set(ids[t.Partition], fn, paused, o.Caller)
	}
	c.loop.HeedPauses()
	return fmt.Sprintf(done, fn), nil
}
