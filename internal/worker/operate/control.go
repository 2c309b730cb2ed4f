// Package operate answers what operators ask of a worker, and makes the changes that they want.
//
//	loop.go      what it needs of the worker and its loop
//	control.go   what operators see of endpoints, functions and addresses; partitions.go: of partitions
//	takes.go     the functions that a module names, and the types that it gives them
//	request.go   how a change goes through the loop into a transaction
//	change.go    what can be changed about an address, function.go: about a function
//	entries.go   the entries of maps
//	import.go    many values that are written together
//	size.go      whether a value fits the changelog
//	letters.go   dead letters
//	requests.go  HTTP requests of functions
//	recorded.go  the topic of recorded calls; revert.go: the state at an earlier time, and how it is brought back
//	audit.go     who changed what; form.go: how a form of the console counts once by that
//	module.go    which module runs, and how the worker reads its files again
package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync/atomic"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control/events"
	"github.com/statefun-kafka/statefun-kafka/internal/wording/failedcall"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/dispatch"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/failures"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/view"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/router"
)

// Control is the worker as operators see it: a control.Worker. Any goroutine may use it. It asks the loop for what only the loop
// may touch, in short steps, and reads everything else beside it.
type Control struct {
	book   *failures.Book
	events *events.Log
	files  func() (*module.Module, error) // reads the module files again; nil: there are none

	// Open gives these. Whoever comes from outside asks started before he uses them.
	opened chan struct{}
	worker Worker
	loop   Loop
	parts  Parts
	app    Application

	awaited atomic.Pointer[string]                // see StartWaits
	admin   string                                // see Advertise
	connect control.Connect                       // see ConnectBy
	left    chan struct{}                         // see Left
	reloads chan struct{}                         // has the place of the one that is under way
	refused atomic.Pointer[control.ModuleRefusal] // of the module that the files have since the one that runs; nil: none

	requests requests // the loop's
}

// New returns a Control for a worker that is to run. Until Open it answers control.ErrNotRunning. The files are the module's, nil: there are
// none.
func New(book *failures.Book, log *events.Log, files func() (*module.Module, error)) *Control {
	return &Control{
		book: book, events: log, files: files, opened: make(chan struct{}),
		left: make(chan struct{}), reloads: make(chan struct{}, 1),
	}
}

// Open lets it answer for a worker whose loop is about to begin, and for the application that this worker has found.
func (c *Control) Open(w Worker, loop Loop, parts Parts, a Application) {
	c.worker, c.loop, c.parts, c.app = w, loop, parts, a
	close(c.opened)
}

// StartWaits says what the start of the worker waits for, which operators are told until Open.
func (c *Control) StartWaits(why string) { c.awaited.Store(&why) }

// Advertise sets the URL at which other workers reach this one's admin API. It has to be called before Run.
func (c *Control) Advertise(url string) { c.admin = url }

// Admin is the URL that was advertised.
func (c *Control) Admin() string { return c.admin }

// ConnectBy is control.Peer's.
func (c *Control) ConnectBy(connect control.Connect) { c.connect = connect }

// Connect is how other workers are reached, nil if nobody has said so.
func (c *Control) Connect() control.Connect { return c.connect }

// Process is control.Peer's.
func (c *Control) Process() string {
	if c.started() != nil {
		return ""
	}
	return c.app.Store.Identity().Nonce
}

// Left is control.Peer's.
func (c *Control) Left() <-chan struct{} { return c.left }

// Leave notes that the worker has told the group that it leaves.
func (c *Control) Leave() { close(c.left) }

// task returns the task of a partition, or nil unless this worker owns it. Only the loop may call it.
func (c *Control) task(partition int32) *task.Task {
	t, _, _ := c.loop.Owned(partition)
	return t
}

// running are the tasks of the partitions that this worker owns. Only the loop may use it.
func (c *Control) running() iter.Seq[*task.Task] {
	return func(yield func(*task.Task) bool) {
		for t := range c.parts.Tasks {
			if c.task(t.Partition) == t && !yield(t) {
				return
			}
		}
	}
}

// tasks is what the loop has of its partitions, for package view.
type tasks struct{ *Control }

// Task is view.Tasks'.
func (t tasks) Task(partition int32) *task.Task { return t.task(partition) }

// Partitions is view.Tasks'.
func (t tasks) Partitions() (ids []int32) {
	for one := range t.running() {
		ids = append(ids, one.Partition)
	}
	slices.Sort(ids)
	return ids
}

// Calls is view.Tasks'.
func (t tasks) Calls() iter.Seq[protocol.Address] {
	return func(yield func(protocol.Address) bool) {
		for c := range t.parts.Dispatcher.Calls() {
			if t.task(c.Task.Partition) == c.Task && !yield(c.Target) {
				return
			}
		}
	}
}

func (c *Control) addresses() *view.Addresses {
	return &view.Addresses{Count: c.app.Partitions, Store: c.app.Store, Failing: c.book, Ask: func(ctx context.Context, f func(view.Tasks)) error {
		return c.ask(ctx, func() { f(tasks{c}) })
	}}
}

// started reports an error until there is a loop to answer for.
func (c *Control) started() error {
	select {
	case <-c.opened:
		return nil
	default:
	}
	if why := c.awaited.Load(); why != nil {
		return fmt.Errorf("%w yet: %s", control.ErrNotRunning, *why)
	}
	return control.ErrNotRunning
}

// ask lets the loop run f, and returns when it has. If it returns an error, f has not run and never will.
func (c *Control) ask(ctx context.Context, f func()) error {
	if err := c.started(); err != nil {
		return err
	}
	return c.worker.Ask(ctx, f)
}

// Name returns the worker's name in the group, or "" until it runs.
func (c *Control) Name() string {
	if c.started() != nil {
		return ""
	}
	return c.app.Worker
}

// Allowance returns the time to add to the time-out of a read while the brokers are slow.
func (c *Control) Allowance() time.Duration {
	if c.started() != nil {
		return 0
	}
	return c.app.Cluster().Allowance()
}

// Application is control.Worker's.
func (c *Control) Application(context.Context) (a control.Application, err error) {
	if err := c.started(); err != nil {
		return a, err
	}
	m, _ := c.worker.Module()
	text, err := m.YAML()
	a = control.Application{ID: c.app.ID, Partitions: c.app.Partitions, Module: string(text), DevelopmentBroker: c.app.DevelopmentBroker}
	a.StandbyReplicas = m.Application.StandbyReplicas
	if len(m.Registries) > 0 && m.Registries[0].Development {
		a.DevelopmentRegistry = m.Registries[0].URLs[0]
	}
	return a, err
}

// Addresses is control.Worker's.
func (c *Control) Addresses(ctx context.Context, q control.AddressQuery) (page control.AddressPage, err error) {
	if err := c.started(); err != nil {
		return page, err
	}
	return c.addresses().List(ctx, q)
}

// Address is control.Worker's.
func (c *Control) Address(ctx context.Context, a protocol.Address) (control.Address, error) {
	if err := c.owned(ctx, a); err != nil {
		return control.Address{}, err
	}
	found, err := c.addresses().Of(ctx, a)
	if err == nil && found.Status == control.StatusIdle {
		_, err = c.State(ctx, a)
	}
	return found, err
}

// Inputs is control.Worker's.
func (c *Control) Inputs(ctx context.Context, a protocol.Address, limit int) ([]control.Input, error) {
	if err := c.owned(ctx, a); err != nil {
		return nil, err
	}
	return c.addresses().Inputs(ctx, a, limit)
}

// Timers is control.Worker's.
func (c *Control) Timers(ctx context.Context, a protocol.Address, limit int) ([]control.Timer, error) {
	if err := c.owned(ctx, a); err != nil {
		return nil, err
	}
	return c.addresses().Timers(ctx, a, limit)
}

// State is control.Worker's.
func (c *Control) State(ctx context.Context, a protocol.Address) ([]control.StateValue, error) {
	if err := c.owned(ctx, a); err != nil {
		return nil, err
	}
	found, err := c.worker.View(ctx, a)
	if err != nil {
		return nil, err
	}
	needed, err := c.stillNeeded(ctx, a, found.Expired)
	if err != nil {
		return nil, err
	}
	list := found.List(needed...)
	if _, served := c.app.Router.Endpoint(a.Type); !served && len(list) == 0 { // mistyped, or a function that was removed and has left nothing here
		return nil, fmt.Errorf("%w: no endpoint of the module serves %s, and %s has no state", control.ErrNotFound, a.Type, a)
	}
	return list, nil
}

// partitionOf is the partition that has an address.
func (c *Control) partitionOf(a protocol.Address) int32 {
	return router.Partition(a.ID, c.app.Partitions)
}

// owned says why this worker cannot answer for an address, nil when it can.
func (c *Control) owned(ctx context.Context, a protocol.Address) (err error) {
	asked := c.ask(ctx, func() { err = c.ownedNow(c.partitionOf(a)) })
	return errors.Join(asked, err)
}

// ownedNow is owned for the loop.
func (c *Control) ownedNow(partition int32) error {
	_, _, err := c.loop.Owned(partition)
	return err
}

// Workers is control.Worker's.
func (c *Control) Workers(ctx context.Context) ([]control.Member, error) {
	if err := c.started(); err != nil {
		return nil, err
	}
	live, err := c.worker.Members(ctx)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", control.ErrNoGroup, err)
	}
	list := make([]control.Member, 0, len(live))
	for _, m := range live {
		one := control.Member{Name: m.Name, Host: m.Host, Admin: m.Admin, Self: m.Name == c.app.Worker, Partitions: slices.Sorted(slices.Values(m.Owns))}
		if one.Self {
			one.Admin = c.admin
		}
		list = append(list, one)
	}
	return list, nil
}

// Events is control.Worker's.
func (c *Control) Events(ctx context.Context, q control.EventQuery) (page control.EventPage, err error) {
	if err := c.started(); err != nil {
		return page, err
	}
	page, err = c.events.Read(ctx, q)
	for i := range page.Events {
		page.Events[i].Worker = c.app.Worker
	}
	return page, err
}

// Notes lists what operators should know of this worker's results and speed.
func (c *Control) Notes(ctx context.Context) (list []control.Note, err error) {
	err = c.ask(ctx, func() { list = c.parts.Notes() })
	return list, err
}

// Hindrances is control.Worker's.
func (c *Control) Hindrances(ctx context.Context) (list []control.Hindrance, err error) {
	err = c.ask(ctx, func() { list = c.loop.Hindrances() })
	return list, err
}

// Holdups is control.Worker's.
func (c *Control) Holdups(ctx context.Context) (all control.Holdups, err error) {
	if err := c.ask(ctx, func() { all = c.parts.Holdups() }); err != nil {
		return all, err
	}
	all.Holders, err = c.addresses().WithStatus(ctx, all.Holders)
	return all, err
}

// Backlog is control.Worker's.
func (c *Control) Backlog(ctx context.Context) (all control.Waiting, err error) {
	var unread error
	err = c.ask(ctx, func() {
		all = control.Waiting{Egresses: c.parts.Outbox.Backlog(), Clients: c.parts.Web.WaitingClients(), Tables: c.parts.Tables()}
		for t := range c.running() {
			due, fault := t.Timers.OldestDue(c.loop.Now().UnixMilli())
			all.DueTimer, unread = earlierMillis(all.DueTimer, due), cmp.Or(unread, fault)
		}
	})
	return all, cmp.Or(err, unread)
}

// Standby is control.Worker's.
func (c *Control) Standby(ctx context.Context) (partitions []int32, err error) {
	err = c.ask(ctx, func() { partitions = c.loop.Standby() })
	return partitions, err
}

// Owner is control.Worker's.
func (c *Control) Owner(ctx context.Context, a protocol.Address) (control.Member, error) {
	list, err := c.Workers(ctx)
	if err != nil {
		return control.Member{}, err
	}
	partition := c.partitionOf(a)
	for _, m := range list {
		if slices.Contains(m.Partitions, partition) {
			return m, nil
		}
	}
	return control.Member{}, control.ErrNotOwned
}

// Endpoints is control.Worker's.
func (c *Control) Endpoints(ctx context.Context) (list []control.Endpoint, err error) {
	err = c.ask(ctx, func() {
		list = []control.Endpoint{}
		names := c.parts.Dispatcher.Names()
		for _, e := range c.parts.Dispatcher.Endpoints() {
			function := ""
			if fn, is := names[e]; is {
				function = fn.String()
			}
			list = append(list, control.Endpoint{
				Functions: e.Name(), Function: function, URL: e.Spec().Shown(), Circuit: e.Circuit().String(), CallsInFlight: e.Flight(), CallLimit: e.Limit(),
				ReadyAddresses: e.Ready() + e.Postponed(), RefusedAddresses: e.Refused(), RefusesAll: e.StillRefuses(c.loop.Now()),
				Failure: endpointFailure(e, c.loop.Now()),
			})
		}
	})
	return list, err
}

// endpointFailure is the last failure of an endpoint whose circuit is open, or that refuses all calls,
// in the words of a failed call.
func endpointFailure(e *dispatch.Endpoint, now time.Time) *control.Failure {
	f := e.Fault()
	if last := e.Refusals.Last; f.Err == nil && last != nil && e.StillRefuses(now) {
		at := e.Refusals.Latest()
		return &control.Failure{First: at, Last: at, Attempts: 1, Kind: failures.Reason(last), Status: last.Status, Error: last.Error()}
	}
	if f.Err == nil {
		return nil
	}
	text := failedcall.Failure{URL: e.Spec().Shown(), Kind: f.Kind, Cause: fmt.Sprint(f.Err)}.AttemptSentence()
	return &control.Failure{First: f.At, Last: f.At, Attempts: 1, Kind: f.Kind, Status: f.Status, Error: text}
}

// Functions is control.Worker's.
func (c *Control) Functions(ctx context.Context) ([]control.Function, error) {
	found := map[protocol.TypeName]*control.Function{}
	of := func(fn protocol.TypeName) *control.Function {
		if found[fn] == nil {
			found[fn] = &control.Function{Function: fn.String()}
			if e, served := c.app.Router.Endpoint(fn); served {
				found[fn].Endpoint = e.Functions.String()
			}
		}
		return found[fn]
	}
	if err := c.ask(ctx, func() { functionsNow(c, of) }); err != nil {
		return nil, err
	}
	for fn, t := range c.book.Functions() {
		f := of(fn)
		f.FailingAddresses = t.Addresses
		if !t.Oldest.IsZero() {
			f.OldestFailure = &t.Oldest
		}
		f.LastFailure = &control.Failure{First: t.Last.At, Last: t.Last.At, Attempts: 1, Kind: t.Last.Kind, Status: t.Last.Status, Error: t.Last.Error}
	}
	list := make([]control.Function, 0, len(found))
	for _, f := range found {
		list = append(list, *f)
	}
	slices.SortFunc(list, func(a, b control.Function) int { return cmp.Compare(a.Function, b.Function) })
	return list, nil
}

func functionsNow(c *Control, of func(protocol.TypeName) *control.Function) {
	m, _ := c.worker.Module()
	for i := range m.Endpoints {
		if fn := m.Endpoints[i].Functions; !fn.Whole() {
			of(protocol.TypeName(fn))
		}
	}
	for fn, types := range namedFunctions(m) {
		if _, served := c.app.Router.Endpoint(fn); served {
			of(fn).Types = types
		}
	}
	for fn := range c.parts.Functions { // those that had a message since the worker began; a name that is not served may come from a mistyped message
		if _, served := c.app.Router.Endpoint(fn); served {
			of(fn)
		}
	}
	for t := range c.parts.Tasks {
		t.Queues.Backlog(func(fn protocol.TypeName, messages int) {
			if messages > 0 {
				f := of(fn)
				f.WaitingInputs += messages
				f.WaitingAddresses += t.Queues.Use(fn).Addresses
				f.OldestInput = earlierMillis(f.OldestInput, t.Ordering.Oldest(fn))
			}
		})
		for fn, held := range t.Timers.AllHeldMessages() {
			of(fn).HeldMessages += held
		}
	}
	for fn := range m.Batches() {
		of(fn).WaitsAt = waitsAt(c, fn)
	}
	for call := range c.parts.Dispatcher.Calls() {
		of(call.Target.Type).CallsInFlight++
	}
	for t := range c.running() {
		t.FunctionPauses.Visit(func(fn protocol.TypeName) { of(fn).Paused = true })
	}
}

// earlierMillis returns the earlier of two times, of which each may be missing.
func earlierMillis(a *time.Time, millis int64) *time.Time {
	if millis == 0 || a != nil && a.UnixMilli() <= millis {
		return a
	}
	return new(time.UnixMilli(millis))
}
