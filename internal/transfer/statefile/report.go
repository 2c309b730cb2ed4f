package statefile

import (
	"cmp"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
)

// Report is what a command did or would do.
type Report struct {
	Application string  `json:"application"`
	Command     string  `json:"command"`
	DryRun      bool    `json:"dryRun,omitempty"`
	Values      int64   `json:"values"`
	Bytes       int64   `json:"bytes"`
	Changelog   string  `json:"changelog,omitempty"`
	Offsets     []int64 `json:"offsets,omitempty"`
	States      []State `json:"states"`
	// Entries is how many of the values are entries of maps.
	Entries int64 `json:"entries,omitempty"`
	// StrayKeys is how many of the values were taken as states, although their lines have a key.
	StrayKeys int64 `json:"strayKeys,omitempty"`
	// MapsUnchecked says that a dry run had no right to look for maps in the changelog.
	MapsUnchecked bool `json:"mapsUnchecked,omitempty"`
	// Deleted is of how many keys the last record in a topic has no value, which deletes the state.
	Deleted int64 `json:"deleted,omitempty"`
	// Hidden is how many offsets at the end of a topic could not be read, because a transaction is open before them.
	Hidden int64 `json:"hidden,omitempty"`
	// Expired is how many of the exported values have an expiry time that is over.
	Expired int64 `json:"expired,omitempty"`
	// Expiring is how many values of a savepoint expire some time after their last use, which it does not tell.
	Expiring int64 `json:"expiring,omitempty"`
	// Inputs, Delayed and Undelivered wait in the application. No file has them, but a savepoint has the first two.
	Inputs      int64 `json:"waitingInputs,omitempty"`
	Delayed     int64 `json:"delayedMessages,omitempty"`
	Undelivered int64 `json:"undeliveredOutput,omitempty"`
	// LeftOut is all that an application has and no file has, by its kinds. Uncounted says why unread messages of the mailbox are missing in it.
	LeftOut   []LeftOut `json:"leftOut,omitempty"`
	Uncounted string    `json:"uncounted,omitempty"`
	// WebRequests is how many values of a file are requests of web clients, which an older version has exported as states. They are not imported.
	WebRequests int64 `json:"webRequests,omitempty"`
	// Workflows are the functions of which the file has running workflows. What those wait for is not in the file.
	Workflows []Runs `json:"runningWorkflows,omitempty"`
	// Refused is how many values did not fit, and Problems has the first of them.
	Refused  int64    `json:"refused,omitempty"`
	Problems []string `json:"problems,omitempty"`
	// Positions are where the reading of topics goes on, from a savepoint.
	Positions map[string][]int64 `json:"positions,omitempty"`
	// Unserved are functions that no endpoint of the module serves.
	Unserved []string `json:"unserved,omitempty"`
	// Stateless are functions that were asked for and have no such states.
	Stateless []string `json:"functionsWithoutStates,omitempty"`
	TookMs    int64    `json:"tookMs"`

	began  time.Time
	states map[stateKey]*State
}

// Runs counts the running workflows of one function.
type Runs struct {
	Function string `json:"function"`
	Runs     int64  `json:"runs"`
	Example  string `json:"example"` // an id
}

// LeftOut counts the rows of one kind that are not exported. What and Loss are those of task.RowDescription.
type LeftOut struct {
	Kind  task.RowKind `json:"kind"`
	Count int64        `json:"count"`
	What  string       `json:"what"`
	Loss  string       `json:"loss"`
}

// State counts the values of one state of one function.
type State struct {
	Function string `json:"function"`
	State    string `json:"state"`
	Type     string `json:"type"`
	Values   int64  `json:"values"`
	Bytes    int64  `json:"bytes"`

	example string // an id
}

type stateKey struct{ function, state, typename string }

// mostProblems are told one by one.
const mostProblems = 20

func newReport(application, command string) *Report {
	return &Report{Application: application, Command: command, States: []State{}, began: time.Now(), states: map[stateKey]*State{}}
}

func (r *Report) add(v *Value) {
	key := stateKey{v.Address.Type.String(), v.State, v.Type}
	s := r.states[key]
	if s == nil {
		s = &State{Function: key.function, State: key.state, Type: key.typename, example: v.Address.ID}
		r.states[key] = s
	}
	size := int64(len(v.Bytes))
	s.Values++
	s.Bytes += size
	r.Values++
	r.Bytes += size
	if v.Key != nil {
		r.Entries++
	}
	if v.strayKey {
		r.StrayKeys++
	}
}

func (r *Report) has(function string) bool {
	for key := range r.states {
		if key.function == function {
			return true
		}
	}
	return false
}

func (r *Report) refuse(problem error) {
	r.Refused++
	if len(r.Problems) < mostProblems {
		r.Problems = append(r.Problems, problem.Error())
	}
}

// ended closes the report; after an error there is none.
func (r *Report) ended(err error) (*Report, error) {
	if err != nil {
		return nil, err
	}
	for _, s := range r.states {
		r.States = append(r.States, *s)
	}
	slices.SortFunc(r.States, func(a, b State) int {
		return cmp.Or(cmp.Compare(a.Function, b.Function), cmp.Compare(a.State, b.State), cmp.Compare(a.Type, b.Type))
	})
	for _, s := range r.States {
		if s.Type == workflow.JournalType {
			r.Workflows = append(r.Workflows, Runs{Function: s.Function, Runs: s.Values, Example: s.example})
		}
	}
	r.TookMs = time.Since(r.began).Milliseconds()
	return r, nil
}
