package controltest

import (
	"context"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

// EndRun adds a run to the history.
func (a *Application) EndRun(r workflow.Row) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.runs = append(a.runs, r)
}

// LeaveOutRuns gives the worker a gap in the history.
func (w *Worker) LeaveOutRuns(g control.RunGap) {
	w.application.mu.Lock()
	defer w.application.mu.Unlock()
	w.application.runGaps[w] = append(w.application.runGaps[w], g)
}

// RunGaps implements control.Worker.
func (w *Worker) RunGaps(ctx context.Context) ([]control.RunGap, error) {
	if err := w.enter(ctx); err != nil {
		return nil, err
	}
	defer w.leave()
	return slices.Clone(w.application.runGaps[w]), nil
}

// EndedRuns implements control.Worker.
func (w *Worker) EndedRuns(ctx context.Context, q control.RunQuery, after *int64) (page control.EndedRunPage, err error) {
	if err := w.enter(ctx); err != nil {
		return page, err
	}
	defer w.leave()
	for i, r := range slices.Backward(w.application.runs) {
		if after != nil && int64(i) >= *after || !q.Selects(&r) {
			continue
		}
		if len(page.Runs) == q.Limit {
			page.Next = new(int64(i + 1))
			break
		}
		page.Runs = append(page.Runs, r)
	}
	return page, nil
}

// OwnFailures returns nothing, as a worker does that has just started.
func (w *Worker) OwnFailures(context.Context) ([]workflow.Row, error) { return nil, nil }

// RecordedFailures returns the whole history, whatever its age.
func (w *Worker) RecordedFailures(context.Context) ([]workflow.Row, error) {
	w.application.mu.Lock()
	defer w.application.mu.Unlock()
	return slices.Clone(w.application.runs), nil
}

// StoredRuns implements control.Worker.
func (w *Worker) StoredRuns(ctx context.Context, q control.RunQuery, after *protocol.Address) (page control.StoredRunPage, err error) {
	if err := w.enter(ctx); err != nil {
		return page, err
	}
	defer w.leave()
	page.Partitions = slices.Clone(w.partitions)
	var withState []protocol.Address // Some tests have too many other addresses to sort them under the lock.
	for at, a := range w.application.addresses {
		if len(a.state) > 0 {
			withState = append(withState, at)
		}
	}
	slices.SortFunc(withState, protocol.CompareAddresses)
	for _, at := range withState {
		a := w.application.addresses[at]
		if !slices.Contains(w.partitions, a.partition) || after != nil && protocol.CompareAddresses(at, *after) <= 0 {
			continue
		}
		var values []protocol.StateValue
		for _, name := range workflow.ListedStates(q.State) {
			values = append(values, protocol.StateValue{Name: name, Type: a.state[name].Type, Value: a.state[name].Bytes})
		}
		if rows := slices.DeleteFunc(workflow.RowsOf(at, values), func(r workflow.Row) bool { return !q.Selects(&r) }); len(rows) > 0 {
			rows[0].ReadAttempts(func(name string) []byte { return a.state[name].Bytes })
			page.Addresses = append(page.Addresses, control.AddressRuns{Runs: rows})
		}
		if len(page.Addresses) == q.Limit {
			page.Next = &at
			break
		}
	}
	return page, nil
}
