package operate

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/revision"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// Module is control.Worker's.
func (c *Control) Module(context.Context) (m control.Module, err error) {
	if err := c.started(); err != nil {
		return m, err
	}
	used, since := c.worker.Module()
	text, err := used.YAML()
	sum, template := sha256.Sum256(text), sha256.Sum256([]byte(used.RestorePlaceholders(string(text))))
	return control.Module{
		Worker: c.app.Worker, Version: hex.EncodeToString(sum[:6]), Template: hex.EncodeToString(template[:6]), Since: since, Refused: c.refused.Load(),
	}, err
}

// Reload is control.Worker's.
func (c *Control) Reload(ctx context.Context, r control.Reload) (done control.Reloaded, err error) {
	if err := c.started(); err != nil {
		return done, err
	}
	if c.files == nil {
		return done, control.ErrEmbedded
	}
	select { // one at a time: each compares with what the one before has left
	case c.reloads <- struct{}{}:
		defer func() { <-c.reloads }()
	case <-ctx.Done():
		return done, fmt.Errorf("%w: the module files are being read already", control.ErrConflict)
	}
	done, err = c.reload(ctx, r)
	if err == nil {
		c.judge(r, &done)
	}
	return done, err
}

// judge keeps what came of the module files. A dry run refuses nothing, but it can find that they have the module that runs.
func (c *Control) judge(r control.Reload, done *control.Reloaded) {
	before := c.refused.Load()
	switch {
	case done.Problem == "" && (done.Applied || len(done.Changes) == 0):
		c.refused.Store(nil)
	case done.Problem == "" || r.DryRun:
	case before == nil:
		c.refused.Store(&control.ModuleRefusal{Problem: done.Problem, Since: time.Now()})
	default:
		c.refused.Store(&control.ModuleRefusal{Problem: done.Problem, Since: before.Since})
	}
}

// reload compares, prepares and revises.
func (c *Control) reload(ctx context.Context, r control.Reload) (done control.Reloaded, err error) {
	done = control.Reloaded{Worker: c.app.Worker, Changes: []control.ModuleChange{}}
	m, err := c.files()
	if err != nil {
		done.Problem = err.Error()
		return done, nil //nolint:nilerr // the answer has the problem
	}
	done.Warnings = warningsOf(m)
	before, _ := c.worker.Module()
	after := revision.Settled(before, m)
	if changes := revision.Compare(before, after, c.app.Partitions); len(changes) > 0 {
		done.Changes = changes
	}
	if refused := revision.Refusals(done.Changes); len(refused) > 0 {
		done.Problem = refusal(refused)
		return done, nil
	}
	v, err := c.worker.PrepareModule(ctx, after, done.Changes, r.DryRun)
	if err != nil {
		done.Problem = err.Error()
		if ctx.Err() != nil {
			done.Problem = "the brokers did not report in time where the new topics begin: " + done.Problem
		}
		return done, nil
	}
	// To state the default order changes nothing, but the worker has to learn it to end its notes.
	if len(done.Changes) == 0 && before.Application.BacklogOrder == after.Application.BacklogOrder || r.DryRun {
		v.Drop()
		return done, nil
	}
	err = c.revise(ctx, v, r)
	done.Applied = err == nil && len(done.Changes) > 0
	return done, err
}

// warningsOf are those that validate has for the same files.
func warningsOf(m *module.Module) (list []string) {
	all := append(kafka.Warnings(m), m.Warnings...)
	module.SortProblems(all)
	for _, w := range all {
		list = append(list, w.Error())
	}
	return list
}

// refusal says why a module cannot be taken as a whole.
func refusal(refused []control.ModuleChange) string {
	var text []string
	for _, c := range refused {
		text = append(text, c.String())
	}
	return strings.Join(text, "; ")
}

// revise lets the loop take the version over. What an operator does leaves a record for the audit.
func (c *Control) revise(ctx context.Context, v ModuleVersion, r control.Reload) error {
	var entry *control.AuditEntry
	if r.Caller != "" {
		entry = &control.AuditEntry{Caller: r.Caller, From: r.From, Action: control.ActionReload}
	}
	const applied, dropped = 1, 2
	var became atomic.Int32 // whoever sets it first decides: the loop may begin with it when nobody waits any more
	request := func() *Request {
		return &Request{free: func() bool { return true }, apply: func() (string, error) {
			if became.CompareAndSwap(0, applied) {
				v.Apply()
				c.refused.Store(nil) // whoever asked for the change may be gone
			}
			if became.Load() == dropped {
				return "", control.ErrBusy
			}
			return "changed the module", nil
		}}
	}
	_, err := c.commit(ctx, entry, request())
	for errors.Is(err, control.ErrNotWritten) && ctx.Err() == nil { // the module has changed, only the record of it is missing
		_, err = c.commit(ctx, entry, request())
	}
	if became.CompareAndSwap(0, dropped) {
		v.Drop()
	}
	return err
}
