package adminapi

import (
	"cmp"
	"errors"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

// runReadings is how often a RunReader tries to read a run that changes meanwhile.
const runReadings = 5

// ErrRunChanged says that a run was too large for one answer, and has changed between the answers.
var ErrRunChanged = errors.New("the run has changed each time while it was read: try again, or pause its address")

// HiddenStateError names a state of a run that the caller may not see.
type HiddenStateError struct{ Name string }

// Error implements error.
func (e *HiddenStateError) Error() string {
	return "the state " + e.Name + " is hidden: it is masked, or you may not read values"
}

// A RunReader reads the run of a workflow's address through the API, for commands and the console. The list of states has only maxValues bytes of
// values, so the reader asks for the others one by one, and checks by their ETags that all are of one moment.
type RunReader struct {
	List  func() (*StateList, error)
	Value func(name string) (*control.StateValue, error)
	// Past chooses the run of the history over a later one. HeadsOnly leaves the pages out, so the start and the steps must not be used.
	Past, HeadsOnly bool
}

// Read returns the run, which is empty if the address has none. With an error it returns those parts that it could read.
func (r RunReader) Read() (run *workflow.Run, err error) {
	for range runReadings {
		list, failed := r.List()
		if failed != nil {
			return &workflow.Run{}, failed
		}
		reading := runReading{RunReader: r, states: control.WithoutExpired(list.State)}
		run, err = reading.read()
		if !reading.isStale {
			break
		}
	}
	return run, err
}

// runReading is one attempt of a RunReader.
type runReading struct {
	RunReader
	states  []control.StateValue
	isStale bool // a state may have changed or gone since the list
}

func (r *runReading) read() (run *workflow.Run, first error) {
	run = &workflow.Run{}
	var ofHistory error
	for i := range r.states {
		if s := &r.states[i]; s.Value.Type == workflow.HistoryType {
			ofHistory = r.add(run, s)
		} else if workflow.IsState(s.Value.Type) {
			first = cmp.Or(first, r.add(run, s))
		}
	}
	if r.Past {
		run = run.Past()
	}
	if run.Journal == nil { // A run that is under way does not need the history.
		first = cmp.Or(first, ofHistory)
	}
	if r.HeadsOnly {
		return run, first
	}
	return run, cmp.Or(first, run.ReadPages(r.bytesOf))
}

func (r *runReading) add(run *workflow.Run, s *control.StateValue) error {
	value, err := r.bytesOf(s.Name)
	if err != nil {
		return err
	}
	return run.Add(s.Value.Type, value)
}

// bytesOf returns the value that a state had in the list, or nil if the list has no such state.
func (r *runReading) bytesOf(name string) ([]byte, error) {
	i := slices.IndexFunc(r.states, func(s control.StateValue) bool { return s.Name == name })
	if i < 0 {
		return nil, nil
	}
	listed := &r.states[i]
	switch {
	case listed.Value.Bytes != nil:
		return listed.Value.Bytes, nil
	case listed.ETag == "":
		return nil, &HiddenStateError{name}
	}
	now, err := r.Value(name)
	if err != nil || now.ETag != listed.ETag {
		r.isStale = true
		return nil, cmp.Or(err, ErrRunChanged)
	}
	return now.Value.Bytes, nil
}
