package operate

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/view"
)

// EndedRuns reads the topic of runs. It has one partition, which every worker can read.
func (c *Control) EndedRuns(ctx context.Context, q control.RunQuery, after *int64) (page control.EndedRunPage, err error) {
	if err := c.started(); err != nil {
		return page, err
	}
	return c.app.Runs.Read(ctx, q, after), nil
}

// RunGaps lists the runs that this worker has left out of the topic.
func (c *Control) RunGaps(context.Context) ([]control.RunGap, error) {
	if err := c.started(); err != nil {
		return nil, err
	}
	return c.app.Runs.Gaps(), nil
}

// OwnFailures answers from memory, so it needs neither the loop nor the brokers.
func (c *Control) OwnFailures(context.Context) ([]workflow.Row, error) {
	if err := c.started(); err != nil {
		return nil, err
	}
	return c.app.Runs.OwnFailures(), nil
}

// RecordedFailures reads what is new in the topic of runs.
func (c *Control) RecordedFailures(ctx context.Context) ([]workflow.Row, error) {
	if err := c.started(); err != nil {
		return nil, err
	}
	return c.app.Runs.RecordedFailures(ctx)
}

// StoredRuns searches the disk. It fails if partitions have come or gone meanwhile, because a replay writes old rows to the disk.
func (c *Control) StoredRuns(ctx context.Context, q control.RunQuery, after *protocol.Address) (page control.StoredRunPage, err error) {
	before, err := c.Running(ctx)
	if err != nil {
		return page, err
	}
	var list view.Runs
	if err := c.ask(ctx, func() { list.Plain = c.plainFunctions() }); err != nil {
		return page, err
	}
	list.Store, list.Partitions = c.app.Store, slices.Sorted(maps.Keys(before))
	page, err = list.List(ctx, q, after)
	c.addCallErrors(page.Addresses)
	since, unknown := c.Running(ctx)
	err = errors.Join(err, unknown)
	if err == nil && !maps.Equal(before, since) {
		err = control.ErrRestoring
	}
	return page, err
}

// addCallErrors says why runs stand still. A call that fails writes nothing, so their states look healthy.
func (c *Control) addCallErrors(addresses []control.AddressRuns) {
	for _, a := range addresses {
		failure, isFailing := c.book.Of(a.Address())
		if !isFailing {
			continue
		}
		for i := range a.Runs {
			if r := &a.Runs[i]; r.State == workflow.Running && !r.Retrying {
				r.LastError = failure.Last.Error
			}
		}
	}
}

// plainFunctions returns the functions that have declared states, and none of a workflow.
func (c *Control) plainFunctions() map[protocol.TypeName]bool {
	plain := map[protocol.TypeName]bool{}
	for fn := range c.parts.Functions {
		states := c.app.States(fn)
		plain[fn] = len(states) > 0 && !slices.ContainsFunc(states, func(s protocol.StateSpec) bool { return workflow.IsState(s.Type) })
	}
	return plain
}
