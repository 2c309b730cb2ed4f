package operate

import (
	"context"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/deadletter"
)

func (c *Control) letters() *deadletter.Letters {
	m, _ := c.worker.Module()
	return &deadletter.Letters{
		Topic: c.app.DeadLetter, Application: c.app.ID, Count: c.app.Partitions, Module: m, Router: c.app.Router, Routes: c.app.Routes,
		Registries: c.app.Registries, Sizes: c.app.Sizes, Cluster: c.app.Cluster(), Store: c.app.Store, Loop: letterLoop{c}, Source: c.app.Topic,
	}
}

// DeadLetters is control.Worker's.
func (c *Control) DeadLetters(ctx context.Context, q control.LetterQuery) (page control.LetterPage, err error) {
	if err := c.started(); err != nil {
		return page, err
	}
	return c.letters().List(ctx, q)
}

// ReplayLetter is control.Worker's.
func (c *Control) ReplayLetter(ctx context.Context, at control.LetterPosition, by control.Change) (control.Committed, error) {
	by.Action = control.ActionReplayLetter
	return c.treatLetter(ctx, at, by)
}

// DropLetter is control.Worker's.
func (c *Control) DropLetter(ctx context.Context, at control.LetterPosition, by control.Change) (control.Committed, error) {
	by.Action = control.ActionDropLetter
	return c.treatLetter(ctx, at, by)
}

func (c *Control) treatLetter(ctx context.Context, at control.LetterPosition, by control.Change) (done control.Committed, err error) {
	if err := c.started(); err != nil {
		return done, err
	}
	return c.letters().Treat(ctx, at, by)
}

// letterLoop is the loop as package deadletter needs it.
type letterLoop struct{ c *Control }

// Ask runs f on the loop and waits for it.
func (l letterLoop) Ask(ctx context.Context, f func()) error { return l.c.worker.Ask(ctx, f) }

// Owned returns the epoch of a partition, or why this worker cannot answer for it.
func (l letterLoop) Owned(partition int32) (epoch any, err error) {
	_, epoch, err = l.c.loop.Owned(partition)
	return epoch, err
}

// Task returns the task of a partition that is owned.
func (l letterLoop) Task(partition int32) *task.Task { return l.c.task(partition) }

// Send sends a message from a partition in the next transaction.
func (l letterLoop) Send(partition int32, e protocol.Envelope) {
	l.c.parts.Messages.Send(partition, e, l.c.loop.Now())
}

// Commit is deadletter.Loop's.
func (l letterLoop) Commit(ctx context.Context, entry *control.AuditEntry, free func() bool, step func(time.Time) (string, error)) (control.Committed, error) {
	return l.c.commit(ctx, entry, &Request{free: free, apply: func() (string, error) { return step(l.c.loop.Now()) }})
}

// ForgetLetters removes the marks of dead letters that retention has deleted. The worker calls it now and then.
func (c *Control) ForgetLetters(ctx context.Context) error { return c.letters().ForgetDeleted(ctx) }
