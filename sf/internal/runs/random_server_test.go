package runs_test

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// This file runs random programs on the engine.

// Random is the workflow of all random programs.
type Random struct {
	Server *server                      `state:"-"`
	Bank   workflow.Step[Order, string] `step:"bank,attempts=3,pause=1s"`
	Letter workflow.Signal[Letter]
	Child  workflow.Child[Random, Seed, string]
	Call   workflow.Call[sf.Remote, Order, string] `function:"bank/desk"`
	Tell   workflow.To[sf.Remote, Order]           `function:"bank/desk"`
	Log    workflow.Out[string]                    `topic:"log"`
}

func (w *Random) Run(ctx *workflow.Context, seed Seed) (string, error) {
	return runProgram(engine{w, ctx}, ctx.ID(), w.Server.version, seed)
}

// A server is a process with the code of all versions up to its own, and with its own cache.
type server struct {
	*statefun.Handler
	version int
	stop    func() error
	// fuse counts the waits of the code down to a panic.
	fuse atomic.Int64
}

func newServer(version int, bank func(context.Context, Order) (string, error)) (s *server, err error) {
	s = &server{version: version}
	inputs := []sf.Input{workflow.Web(), workflow.Version(version), workflow.DropUntaken()}
	for earlier := 1; earlier < version; earlier++ {
		inputs = append(inputs, workflow.Earlier(earlier, func(w *Random, ctx *workflow.Context, seed Seed) (string, error) {
			return runProgram(engine{w, ctx}, ctx.ID(), earlier, seed)
		}))
	}
	app := sf.New("shop", workflow.Func("random", Random{Server: s, Bank: workflow.Do(bank)}, inputs...))
	if s.Handler, s.stop, err = app.Handler(context.Background()); err == nil {
		s.Logger = slog.New(slog.DiscardHandler)
	}
	return s, err
}

// An engine is the machine of package workflow.
type engine struct {
	*Random
	ctx *workflow.Context
}

func (e engine) step(text string) handle           { return e.Bank.Start(e.ctx, Order{text}) }
func (e engine) call(text string) handle           { return e.Call.Start(e.ctx, "desk", Order{text}) }
func (e engine) child(id string, seed Seed) handle { return e.Child.Start(e.ctx, id, seed) }
func (e engine) after(d time.Duration) handle      { return e.ctx.After(d) }
func (e engine) next() handle                      { return e.Letter.Next(e.ctx) }
func (e engine) send(text string) error            { return e.Tell.Send(e.ctx, "desk", Order{text}) }
func (e engine) publish(text string) error         { return e.Log.PublishWithKey(e.ctx, text, "") }
func (e engine) withoutCancel() machine            { return engine{e.Random, e.ctx.WithoutCancel()} }
func (e engine) restart(seed Seed) error           { return e.ctx.Restart(seed) }

func (e engine) get(h handle) (string, error) {
	if e.Server.fuse.Add(-1) == 0 {
		panic("the fuse has blown")
	}
	switch f := h.(type) {
	case *workflow.Future[string]:
		return f.Get(e.ctx)
	case *workflow.Future[Letter]:
		letter, err := f.Get(e.ctx)
		return letter.Text, err
	}
	_, err := h.(*workflow.Future[workflow.Done]).Get(e.ctx)
	return "", err
}

func (e engine) first(handles ...handle) (int, error) {
	var futures []workflow.AnyFuture
	for _, h := range handles {
		futures = append(futures, h.(workflow.AnyFuture))
	}
	return workflow.Select(e.ctx, futures...)
}

// all can use All only for futures of one type.
func (e engine) all(handles ...handle) ([]string, error) {
	var futures []*workflow.Future[string]
	for _, h := range handles {
		f, is := h.(*workflow.Future[string])
		if !is {
			return getEach(e, handles)
		}
		futures = append(futures, f)
	}
	return workflow.All(e.ctx, futures...)
}

func getEach(m machine, handles []handle) (values []string, first error) {
	for _, h := range handles {
		value, err := m.get(h)
		if values = append(values, value); first == nil {
			first = err
		}
	}
	return values, first
}

func (e engine) withTimeout(d time.Duration) (machine, func()) {
	limited, stop := e.ctx.WithTimeout(d)
	return engine{e.Random, limited}, stop
}

func (e engine) undo(ofCall bool, compensate func(machine) error) {
	step := workflow.Undoable(e.Bank)
	if ofCall {
		step = e.Call
	}
	e.ctx.Undo(step, func(ctx *workflow.Context) error { return compensate(engine{e.Random, ctx}) })
}

var errBusy = &statefun.BusyError{Err: errors.New("busy"), After: time.Minute}
