// Package runs is the engine of workflows in Go: it keeps the journal of a run, replays its code, and
// answers its messages. Package workflow gives it the types and the names that programs use.
//
// To the worker, a workflow is a function whose state is a journal. All that is stored or sent here has
// the format of the Python SDK, which docs/internals/workflows.md explains.
//
// An address takes the messages of one call, and owns the states. A run is the code on a goroutine of
// its own, to which the address gives one result at a time. A Scope is what that code sees of its run.
package runs

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/steps"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// A Workflow is what a program has declared. It does not change once calls come.
type Workflow struct {
	Name statefun.TypeName
	// Version is the number of the code that new runs take. Versions has that code, and all other.
	Version  int
	Versions map[int]*Version
	// Signals are the types that the code can receive, and Replies those that its calls wait for.
	Signals, Replies map[statefun.TypeName]*Type
	Steps            []*Step
	// Keep is how long a result is kept, and KeepFailed how long the journal of a failed run.
	Keep, KeepFailed time.Duration
	HasSchedule      bool
	// DropsUntaken spares the messages that no code takes their dead letters.
	DropsUntaken bool
	// NilAdvice follows the text of a panic over a nil pointer.
	NilAdvice string
	Cache     *Cache
	// InTest makes the search for nondeterministic code more thorough, and slower.
	InTest bool
	// AtAnotherTime calls a function for which time.Now is years away. Only a test can have it.
	AtAnotherTime func(func())

	specs specs
}

// A Version is one code of a workflow.
type Version struct {
	// Result is nil for code that returns only an error.
	Start, Result *Type
	// Place is the FILE:LINE of the code.
	Place string
	// SameSteps lets a run fit although its steps now get other values.
	SameSteps bool
	Run       func(s *Scope, start reflect.Value) (result reflect.Value, err error)
}

// Function returns the workflow for the SDK, whose Handler then also serves the steps.
func (w *Workflow) Function() statefun.Function {
	w.specs = newSpecs(w.Keep, w.KeepFailed)
	var served []*steps.Step
	for _, s := range w.Steps {
		s.Bind = s.bind
		served = append(served, &s.Step)
	}
	states := []statefun.State{w.specs.history, statefun.StepsAsState(served)}
	for _, spec := range w.specs.alwaysRead() {
		states = append(states, spec)
	}
	return statefun.Function{Type: w.Name, States: states, Invoke: w.invoke}
}

// VersionFor returns the number of the code on which a start begins its run, or 0 if the type is no
// start. Other code than the present one begins a run only if the present one lacks the type.
func (w *Workflow) VersionFor(start statefun.TypeName) (number int) {
	for n, v := range w.Versions {
		switch {
		case v.Start.Name != start:
		case n == w.Version:
			return n
		default:
			number = max(number, n)
		}
	}
	return number
}

func (w *Workflow) highestVersion() int { return slices.Max(slices.Collect(maps.Keys(w.Versions))) }

// codeOf returns the version on which a run began. A run never takes another.
func (w *Workflow) codeOf(j *journal) (*Version, error) {
	switch number := j.version(); {
	case w.Versions[number] != nil:
		return w.Versions[number], nil
	case number > w.highestVersion():
		return nil, w.tooOld("it has", number)
	default:
		return nil, wire.Misfit(fmt.Sprintf("the run is of version %d, which this code lacks: keep that code with workflow.Earlier(%[1]d, …)", number))
	}
}

func (w *Workflow) tooOld(subject string, version int) error {
	return newerRunError(fmt.Sprintf("%s version %d, and this code has version %d. Finish the deployment. "+
		"To roll back, keep the newer code with workflow.Earlier(%[2]d, …)", subject, version, w.Version))
}

// A newerRunError is a wire.Misfit that says why a run needs newer code than this.
type newerRunError string

func (e newerRunError) Error() string { return e.Unwrap().Error() }
func (e newerRunError) Unwrap() error { return wire.Misfit(wire.WaitsForNewer + ": " + string(e)) }
