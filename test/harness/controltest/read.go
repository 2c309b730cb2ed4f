package controltest

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// Name implements control.Worker.
func (w *Worker) Name() string { return w.name }

// Allowance implements control.Worker. There are no brokers that could be slow.
func (w *Worker) Allowance() time.Duration { return 0 }

// Application implements control.Worker.
func (w *Worker) Application(context.Context) (control.Application, error) {
	return control.Application{ID: "test", Partitions: w.application.partitions, Version: "test", Module: "kind: test\n"}, w.Err
}

// Workers implements control.Worker.
func (w *Worker) Workers(context.Context) ([]control.Member, error) {
	w.application.mu.Lock()
	defer w.leave()
	var all []control.Member
	for _, other := range w.application.workers {
		all = append(all, w.member(other))
	}
	return all, nil
}

// Owner implements control.Worker.
func (w *Worker) Owner(_ context.Context, at protocol.Address) (control.Member, error) {
	w.application.mu.Lock()
	defer w.leave()
	for _, other := range w.application.workers {
		if other.owns(at) {
			return w.member(other), nil
		}
	}
	return control.Member{}, control.ErrNotOwned
}

// Standby implements control.Worker. A worker stands by for the first partition that is not its own.
func (w *Worker) Standby(context.Context) ([]int32, error) {
	for p := range w.application.partitions {
		if !slices.Contains(w.partitions, p) {
			return []int32{p}, w.Err
		}
	}
	return nil, w.Err
}

// Partitions implements control.Worker.
func (w *Worker) Partitions(ctx context.Context) ([]control.Partition, error) {
	if err := w.enter(ctx); err != nil {
		return nil, err
	}
	defer w.leave()
	var all []control.Partition
	for _, p := range w.partitions {
		all = append(all, control.Partition{Partition: p, Worker: w.name, Stage: "running", Sources: []control.Source{{Topic: "names", Partition: p, Unread: 10 - w.Read}}})
	}
	if len(all) > 0 {
		all[0].HeldBack, all[0].TopicPartitions = w.HeldBack, w.TopicPartitions
	}
	return all, nil
}

// Running implements control.Worker.
func (w *Worker) Running(ctx context.Context) (map[int32]any, error) {
	if err := w.enter(ctx); err != nil {
		return nil, err
	}
	defer w.leave()
	epochs := map[int32]any{}
	for _, p := range w.partitions {
		epochs[p] = w
	}
	return epochs, nil
}

// Endpoints implements control.Worker.
func (w *Worker) Endpoints(ctx context.Context) ([]control.Endpoint, error) {
	if err := w.enter(ctx); err != nil {
		return nil, err
	}
	defer w.leave()
	e := control.Endpoint{Functions: "example/*", URL: "http://localhost:8000", Circuit: "closed", CallLimit: 64}
	if w.RefusesCalls {
		e.RefusedAddresses, e.RefusesAll = 1, true
		e.Failure = &control.Failure{Kind: "status", Status: 429, Error: "status 429: the pid 7 has the lock"}
	}
	if w.Down != nil {
		e.Circuit, e.Failure = "open", w.Down
		if !w.HasNoCalls {
			e.ReadyAddresses = 1
		}
	}
	return []control.Endpoint{e}, nil
}

// Functions implements control.Worker.
func (w *Worker) Functions(ctx context.Context) ([]control.Function, error) {
	if err := w.enter(ctx); err != nil {
		return nil, err
	}
	defer w.leave()
	found := map[protocol.TypeName]control.Function{}
	for at, entry := range w.application.addresses {
		if !slices.Contains(w.partitions, entry.partition) {
			continue
		}
		f := found[at.Type]
		f.WaitingInputs += len(entry.messages)
		if len(entry.messages) > 0 {
			f.WaitingAddresses++
			if first := entry.messages[0].Arrived; f.OldestInput == nil || first.Before(*f.OldestInput) {
				f.OldestInput = &first
			}
		}
		if entry.failure != nil {
			f.FailingAddresses++
			f.LastFailure = entry.failure
			if f.OldestFailure == nil || entry.failure.First.Before(*f.OldestFailure) {
				f.OldestFailure = &entry.failure.First
			}
		}
		found[at.Type] = f
	}
	all := make([]control.Function, 0, len(found))
	for name, f := range found {
		f.Function = name.String()
		all = append(all, f)
	}
	return all, nil
}

// Addresses implements control.Worker.
func (w *Worker) Addresses(ctx context.Context, q control.AddressQuery) (control.AddressPage, error) {
	var page control.AddressPage
	if err := w.enter(ctx); err != nil {
		return page, err
	}
	all := w.application.sorted()
	if q.After != nil {
		next, is := slices.BinarySearchFunc(all, *q.After, protocol.CompareAddresses)
		if is {
			next++
		}
		all = all[next:]
	}
	w.leave()
	for _, at := range all {
		if !w.owns(at) {
			continue
		}
		time.Sleep(w.Pause)
		w.application.mu.Lock()
		found := w.application.addresses[at].describe(w.application, at)
		w.leave()
		if matches(q, at, found) {
			page.Addresses = append(page.Addresses, found)
		}
		if len(page.Addresses) >= q.Limit || !time.Now().Before(q.Until) {
			page.Next = &at
			break
		}
	}
	return page, nil
}

func matches(q control.AddressQuery, at protocol.Address, found control.Address) bool {
	return (q.Function == protocol.TypeName{} || q.Function == at.Type) && strings.HasPrefix(at.ID, q.Prefix) && (q.Status == "" || q.Status == found.Status)
}

func (e *address) describe(a *Application, at protocol.Address) control.Address {
	found := control.Address{Function: at.Type.String(), ID: at.ID, Partition: a.partition(at), Status: control.StatusIdle}
	if e == nil {
		return found
	}
	found.WaitingInputs, found.Failure = len(e.messages), e.failure
	switch {
	case e.paused:
		found.Status = control.StatusPaused
	case e.failure != nil:
		found.Status = control.StatusFailing
	case len(e.messages) > 0:
		found.Status = control.StatusWaiting
	}
	return found
}

// Address implements control.Worker.
func (w *Worker) Address(ctx context.Context, at protocol.Address) (control.Address, error) {
	if err := w.enterAt(ctx, at); err != nil {
		return control.Address{}, err
	}
	defer w.leave()
	return w.application.addresses[at].describe(w.application, at), nil
}

// Inputs implements control.Worker.
func (w *Worker) Inputs(ctx context.Context, at protocol.Address, limit int) ([]control.Input, error) {
	if err := w.enterAt(ctx, at); err != nil {
		return nil, err
	}
	defer w.leave()
	entry := w.application.addresses[at]
	if entry == nil {
		return nil, nil
	}
	first := slices.Clone(entry.messages[:min(limit, len(entry.messages))])
	for i := range first {
		first[i].Sequence = i
	}
	return first, nil
}

// State implements control.Worker.
func (w *Worker) State(ctx context.Context, at protocol.Address) ([]control.StateValue, error) {
	if err := w.enterAt(ctx, at); err != nil {
		return nil, err
	}
	defer w.leave()
	var all []control.StateValue
	if entry := w.application.addresses[at]; entry != nil {
		for name, value := range entry.state {
			all = append(all, control.StateValue{Name: name, Value: value, ETag: etag(value), Expired: w.application.expired})
		}
	}
	slices.SortFunc(all, func(a, b control.StateValue) int { return cmp.Compare(a.Name, b.Name) })
	return all, nil
}

// Timers implements control.Worker.
func (w *Worker) Timers(ctx context.Context, at protocol.Address, limit int) ([]control.Timer, error) {
	if err := w.enterAt(ctx, at); err != nil {
		return nil, err
	}
	defer w.leave()
	entry := w.application.addresses[at]
	if entry == nil {
		return nil, nil
	}
	return slices.Clone(entry.timers[:min(limit, len(entry.timers))]), nil
}
