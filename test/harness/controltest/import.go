package controltest

import (
	"context"
	"fmt"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// Call lets a call of an address be in flight, or ends it. Only Import heeds it.
func (a *Application) Call(at protocol.Address, inFlight bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.at(at).called = inFlight
}

// Import implements control.Worker. It does not wait for calls.
func (w *Worker) Import(ctx context.Context, in control.Import) (done control.Imported, err error) {
	if err := w.enter(ctx); err != nil {
		return done, err
	}
	defer w.leave()
	a := w.application
	done.Time, done.Done = time.Now().UTC(), control.ActionImport
	for i, v := range in.Values {
		known := a.addresses[v.Address]
		var err error
		switch {
		case !w.owns(v.Address):
			err = control.ErrNotOwned
		case known != nil && known.called && !in.DryRun:
			err = control.ErrBusy
		case known != nil && known.state[v.Name].Type != "" && known.state[v.Name].Type != v.Type:
			err = fmt.Errorf("%w: state %q has another type", control.ErrInvalid, v.Name)
		}
		if err != nil {
			done.Left = append(done.Left, control.Left{Index: i, Err: err})
			continue
		}
		done.Written++
		if in.DryRun {
			continue
		}
		a.at(v.Address).state[v.Name] = control.Value{Type: v.Type, Size: len(v.Value), Bytes: v.Value}
		a.changes = append(a.changes, Made{v.Address, control.Change{Action: control.ActionImport,
			State: v.Name, Type: v.Type, Value: v.Value, Caller: in.Caller, From: in.From}, now()})
	}
	if !in.DryRun && done.Written > 0 {
		done.Transaction = fmt.Sprintf("test-%d", len(a.changes))
	}
	return done, nil
}
