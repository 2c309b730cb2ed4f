package cli

import (
	"context"

	"github.com/statefun-kafka/statefun-kafka/internal/steps"
	"github.com/statefun-kafka/statefun-kafka/invoker"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// BuiltIn is the application of a user's program that has the commands built in. Its commands need no --module.
type BuiltIn struct {
	ID      string
	Command string // the name of the program, for advice
	// Module returns the generated module, which changes when dev has rebuilt the program. Any goroutine may call it.
	Module func() []byte
	// Adapt changes or refuses a module after each read. It may be nil.
	Adapt func(*module.Module) error
	// Open makes the functions and their steps ready for calls in this process. The caller calls closeAll after the worker has ended.
	Open func(ctx context.Context) (functions func(traced bool) invoker.Function, server *steps.Server, closeAll func() error, err error)
}

// HasModule reports whether the flags name a module, or the program has one built in.
func (m *ModuleFlags) HasModule(p *Program) bool { return len(m.Paths) > 0 || p.BuiltIn != nil }

// ReadQuietly reads the files, on top of the module that the program has built in. It logs no warnings.
func (m *ModuleFlags) ReadQuietly(p *Program) (*module.Module, error) {
	if p.BuiltIn == nil {
		return module.Load(m.Paths, m.Options(p))
	}
	options := m.Options(p)
	options.Generated = p.BuiltIn.Module()
	mod, err := module.Load(m.Paths, options)
	if err != nil {
		return nil, err
	}
	if p.BuiltIn.Adapt != nil {
		if err := p.BuiltIn.Adapt(mod); err != nil {
			return nil, err
		}
	}
	return mod, nil
}
