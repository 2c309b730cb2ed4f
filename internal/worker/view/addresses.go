package view

import (
	"context"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/failures"
	"github.com/statefun-kafka/statefun-kafka/router"
)

// Tasks gives the tasks of the partitions that a worker runs. It may be used only within the function that it was given to.
type Tasks interface {
	// Task returns the task of a partition, nil when the worker does not run it.
	Task(partition int32) *task.Task
	// Partitions are those that the worker runs, in ascending order.
	Partitions() []int32
	// Calls visits the addresses that have a call in flight.
	Calls() iter.Seq[protocol.Address]
}

// Addresses lists addresses of the partitions that a worker runs. Any goroutine may use it.
type Addresses struct {
	Count   int32 // partitions of the application
	Store   *state.Store
	Failing *failures.Book
	// Ask lets the worker's loop run a function, and returns when that has ended.
	Ask func(ctx context.Context, f func(Tasks)) error
}

// List lists addresses in the order of protocol.CompareAddresses. A page that runs out of time ends where it has come to.
func (l *Addresses) List(ctx context.Context, q control.AddressQuery) (page control.AddressPage, err error) {
	var partitions []int32
	var calls []protocol.Address
	var holdsMessages bool
	if err := l.Ask(ctx, func(t Tasks) {
		partitions = t.Partitions()
		holdsMessages = slices.ContainsFunc(partitions, func(p int32) bool { return t.Task(p).Timers.HasHeldMessages() })
		if q.Status == control.StatusCalling {
			calls = slices.Collect(t.Calls())
		}
	}); err != nil {
		return page, err
	}
	var lists []list
	failed := func(e error) { err = e }
	scan := state.AddressScan{Function: q.Function, Prefix: q.Prefix, After: q.After, Hidden: task.IsReserved}
	stored := func(kind byte) {
		scan.Kind = kind
		for _, p := range partitions {
			lists = append(lists, found(l.Store.Partition(p).Addresses, scan, failed))
		}
	}
	inMemory := func() {
		for _, p := range partitions {
			waiting, e := l.inMemory(ctx, q, p)
			if e != nil {
				failed(e)
			}
			lists = append(lists, sorted(waiting, q))
		}
	}
	switch q.Status {
	case control.StatusFailing:
		lists = append(lists, l.failing(q, partitions))
	case control.StatusCalling:
		lists = append(lists, sorted(calls, q))
	case control.StatusPaused:
		for _, p := range partitions {
			lists = append(lists, found(task.PausedIn(l.Store.Partition(p).Addresses), scan, failed))
		}
	case control.StatusWaiting:
		stored(state.KindPending)
		inMemory()
		if holdsMessages { // They have no index by receiver, but most receivers have state.
			stored(state.KindValue)
		}
	case control.StatusIdle:
		stored(state.KindValue)
	default:
		stored(state.KindPending)
		stored(state.KindValue)
		inMemory()
		lists = append(lists, l.failing(q, partitions))
	}
	addresses, last := merge(ctx, lists, q)
	if err != nil {
		return page, err
	}
	page.Next = last
	page.Addresses, err = l.describe(ctx, addresses, false)
	page.Addresses = slices.DeleteFunc(page.Addresses, func(a control.Address) bool { return !has(&a, q.Status) })
	return page, err
}

// has reports whether an address belongs to the list of a status. Those that were looked at have more than one: who waits on disk may fail,
// and a call may have ended meanwhile. One that fails and is paused is in the lists of both.
func has(a *control.Address, s control.Status) bool {
	return s == "" || a.Status == s || s == control.StatusFailing && a.Failure != nil
}

// list has addresses in the order of protocol.CompareAddresses. Those with false do not belong to it: a search came across them, and may
// end there.
type list iter.Seq2[protocol.Address, bool]

// merge takes the first addresses of lists, each once. It returns the last one that was looked at when there may be more.
func merge(ctx context.Context, lists []list, q control.AddressQuery) (found []protocol.Address, last *protocol.Address) {
	type head struct {
		next  func() (protocol.Address, bool, bool)
		first protocol.Address
		is    bool
	}
	var heads []head
	for _, one := range lists {
		next, stop := iter.Pull2(iter.Seq2[protocol.Address, bool](one))
		defer stop()
		if first, is, more := next(); more {
			heads = append(heads, head{next, first, is})
		}
	}
	for len(heads) > 0 {
		if last != nil && (len(found) >= q.Limit || !q.Until.IsZero() && time.Now().After(q.Until) || ctx.Err() != nil) {
			return found, last
		}
		least := 0
		for i := range heads {
			if protocol.CompareAddresses(heads[i].first, heads[least].first) < 0 {
				least = i
			}
		}
		h := &heads[least]
		a := h.first
		if h.is && (len(found) == 0 || found[len(found)-1] != a) {
			found = append(found, a)
		}
		last = &a
		var more bool
		h.first, h.is, more = h.next()
		if !more {
			heads = slices.Delete(heads, least, least+1)
		}
	}
	return found, nil
}

// found lists what a scan finds.
func found(scan task.AddressScanner, q state.AddressScan, failed func(error)) list {
	return func(yield func(protocol.Address, bool) bool) {
		q.Passed = func(a protocol.Address) bool { return yield(a, false) }
		if err := scan(q, func(a protocol.Address) bool { return yield(a, true) }); err != nil {
			failed(err)
		}
	}
}

// failingAtOnce bounds the addresses that are copied while the book is locked.
const failingAtOnce = 100

// failing lists the addresses whose last attempt failed.
func (l *Addresses) failing(q control.AddressQuery, partitions []int32) list {
	return func(yield func(protocol.Address, bool) bool) {
		asked := failures.Query{Function: q.Function, Prefix: q.Prefix, After: q.After, Limit: failingAtOnce}
		for {
			list := l.Failing.List(asked)
			for i := range list {
				if slices.Contains(partitions, list[i].Partition) && !yield(list[i].Address, true) {
					return
				}
			}
			if len(list) < asked.Limit {
				return
			}
			asked.After = &list[len(list)-1].Address
		}
	}
}

// sorted selects from a list that is in no order.
func sorted(all []protocol.Address, q control.AddressQuery) list {
	all = slices.DeleteFunc(all, func(a protocol.Address) bool {
		return (q.Function != protocol.TypeName{}) && a.Type != q.Function || !strings.HasPrefix(a.ID, q.Prefix) ||
			q.After != nil && protocol.CompareAddresses(a, *q.After) <= 0
	})
	slices.SortFunc(all, protocol.CompareAddresses)
	return func(yield func(protocol.Address, bool) bool) {
		for _, a := range all {
			if !yield(a, true) {
				return
			}
		}
	}
}

// Of describes one address, whose partition the worker must run.
func (l *Addresses) Of(ctx context.Context, a protocol.Address) (control.Address, error) {
	list, err := l.describe(ctx, []protocol.Address{a}, true)
	if err == nil && len(list) == 0 {
		err = control.ErrNotOwned
	}
	if err != nil {
		return control.Address{}, err
	}
	return list[0], nil
}

// WithStatus gives each holder the status of its address. It leaves out those whose partition has gone.
func (l *Addresses) WithStatus(ctx context.Context, holders []control.Holder) (list []control.Holder, err error) {
	for _, h := range holders {
		described, err := l.describe(ctx, []protocol.Address{{Type: protocol.SplitTypeName(h.Function), ID: h.ID}}, false)
		if err != nil {
			return nil, err
		}
		if len(described) > 0 {
			h.Status = described[0].Status
			list = append(list, h)
		}
	}
	return list, nil
}

// describe says how addresses stand. It leaves out those whose partition the worker does not run any more.
// Held messages are read from disk, so without countsHeld it only finds out whether an address is idle.
func (l *Addresses) describe(ctx context.Context, addresses []protocol.Address, countsHeld bool) ([]control.Address, error) {
	mayHold := map[protocol.Address]*state.Senders{}
	list, known := make([]control.Address, 0, len(addresses)), make([]protocol.Address, 0, len(addresses))
	if err := l.Ask(ctx, func(t Tasks) {
		for _, a := range addresses {
			p := router.Partition(a.ID, l.Count)
			if of := t.Task(p); of != nil {
				list, known = append(list, describe(a, p, of.Status(a))), append(known, a)
				if of.Timers.HeldMessages(a.Type) > 0 {
					mayHold[a] = of.Timers.Senders()
				}
			}
		}
	}); err != nil {
		return nil, err
	}
	for i := range list {
		if f, is := l.Failing.Of(known[i]); is {
			addFailure(&list[i], &f)
		}
		if err := addHeld(ctx, &list[i], mayHold[known[i]], countsHeld); err != nil {
			return nil, err
		}
	}
	return list, nil
}

func addHeld(ctx context.Context, d *control.Address, senders *state.Senders, counts bool) (err error) {
	held := 0
	switch {
	case senders == nil:
	case counts:
		held, err = countHeld(ctx, senders, d.Address(), control.MostHeldCounted)
		d.HeldMessages = held
	case d.Status == control.StatusIdle:
		held, err = countHeld(ctx, senders, d.Address(), 1)
	}
	if held > 0 && d.Status == control.StatusIdle {
		d.Status = control.StatusWaiting
	}
	return err
}

func describe(a protocol.Address, partition int32, s task.AddressStatus) control.Address {
	d := control.Address{Function: a.Type.String(), ID: a.ID, Partition: partition, WaitingInputs: s.Messages, CallBegan: known(s.CallBegan), NextTry: known(s.RetryAt)}
	switch {
	case s.Paused, s.Held:
		d.Status = control.StatusPaused
	case s.Attempts > 0:
		d.Status = control.StatusFailing
	case !s.CallBegan.IsZero():
		d.Status = control.StatusCalling
	case s.Messages > 0:
		d.Status = control.StatusWaiting
	default:
		d.Status = control.StatusIdle
	}
	return d
}

// addFailure adds why the last attempt failed. It may be one of a call that still goes on: then the address fails, though the
// loop has heard of no failure yet.
func addFailure(d *control.Address, t *failures.Address) {
	d.Failure = Failure(t)
	if d.NextTry == nil {
		d.NextTry = known(t.Last.Next)
	}
	if d.Status != control.StatusPaused {
		d.Status = control.StatusFailing
	}
}

// Failure is what a failing address failed with, as an operator sees it.
func Failure(t *failures.Address) *control.Failure {
	return &control.Failure{First: t.First, Last: t.Last.At, Attempts: t.Attempts, Kind: t.Last.Kind, Status: t.Last.Status, Error: t.Last.Error}
}

// known is a time, nil when there is none.
func known(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	return &t
}
