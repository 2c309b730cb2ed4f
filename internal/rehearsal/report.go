package rehearsal

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
)

// A Kind says what is different. Beside these there are entry, message, delayed and record, each with -missing, -added and -changed.
type Kind string

// The kinds that do not depend on what is sent.
const (
	Fails         Kind = "fails"
	NoLongerFails Kind = "no-longer-fails"
	StateType     Kind = "state-type"
	State         Kind = "state"
	Order         Kind = "order"
)

// kinds has all of them, the worst first.
var kinds = []Kind{Fails, StateType, State, "entry-missing", "entry-added", "entry-changed",
	"message-missing", "message-added", "message-changed", "delayed-missing", "delayed-added", "delayed-changed",
	"record-missing", "record-added", "record-changed", Order, NoLongerFails}

// A Reason says why a place is ignored, or why a call is not rehearsed.
type Reason string

// The reasons to ignore a place.
const (
	Unsteady Reason = "unsteady" // it differs between the runs of the new version
	Clock    Reason = "clock"    // it is the time of the call
	Asked    Reason = "asked"    // Options.Ignore names it
	SDKMark  Reason = "sdk-mark" // only one of the two versions of the SDK writes it
)

// The reasons not to rehearse a call.
const (
	Masked   Reason = "masked"
	TooLarge Reason = "too-large"
	// NoStates: the call failed while the worker read its states, so only its error was recorded.
	NoStates Reason = "states-not-read"
	// NoAnswer: the call failed on its way, or the worker refused its answer. Neither says what the function should answer.
	NoAnswer Reason = "no-answer"
	Unknown  Reason = "unknown-outcome"
	// OldFails: the call was answered, but fails at Options.Old now, so there is no answer to compare with.
	OldFails Reason = "old-fails"
	// Unread: the function asks for entries of a map that the recorded call has not read, so nobody knows what they were.
	Unread Reason = "entries-not-recorded"
)

// A Report is the outcome of a rehearsal, as scripts get it.
type Report struct {
	// Calls were compared, and are Equal or Different.
	Calls     int `json:"calls"`
	Equal     int `json:"equal"`
	Different int `json:"different"`
	// FailAsBefore are among the equal ones, Accepted among the different ones.
	FailAsBefore int            `json:"failAsBefore"`
	Accepted     int            `json:"accepted"`
	NotRehearsed map[Reason]int `json:"notRehearsed"`
	Differences  []*Difference  `json:"differences"`
	Ignored      []*Ignored     `json:"ignored"`
	// Undecided are the calls that are Unread, unless Options.Ignore names that reason. They are
	// likely to be the very calls that the new version handles in another way.
	Undecided int `json:"-"`

	differences map[row]*Difference
	ignored     map[row]*Ignored
}

// A Difference is one kind of difference in one place, over all calls.
type Difference struct {
	Kind     Kind    `json:"kind"`
	Function string  `json:"function"`
	Where    string  `json:"where"`
	Calls    int     `json:"calls"`
	Example  Example `json:"example"`
}

// An Example is the smallest call with a difference.
type Example struct {
	ID   string    `json:"id"`
	Time time.Time `json:"time,omitzero"`
	Line int       `json:"line,omitempty"` // in a file
	// Before and Now are shortened. Of Order they are what came first.
	Before string `json:"before"`
	Now    string `json:"now"`
	// Call is as a line of a file has it, unless it is larger than largestExample.
	Call json.RawMessage `json:"call,omitempty"`

	size int
}

// Ignored is a place that differs and does not count.
type Ignored struct {
	Reason   Reason `json:"reason"`
	Function string `json:"function"`
	Where    string `json:"where"`
	Calls    int    `json:"calls"`
}

const (
	// mostRows bounds the places of each list. Further ones are counted together.
	mostRows       = 500
	otherPlaces    = "(other places)"
	largestExample = 32 << 10
)

type row struct{ what, function, where string }

func newReport() *Report {
	return &Report{
		NotRehearsed: map[Reason]int{}, Differences: []*Difference{}, Ignored: []*Ignored{}, differences: map[row]*Difference{}, ignored: map[row]*Ignored{},
	}
}

// rowIn is the row of a place. It reports false if the call is counted in it already.
func rowIn[T any](rows map[row]*T, r row, counted map[row]bool) (key row, first bool) {
	if rows[r] == nil && len(rows) >= mostRows {
		r.where = otherPlaces
	}
	first = !counted[r]
	counted[r] = true
	return r, first
}

func (r *Report) add(t *trial) {
	if t.lacksEntries {
		r.NotRehearsed[Unread]++
		return
	}
	if len(t.found) == 0 && t.call.Outcome == recording.Answered && t.before.failures != nil {
		r.NotRehearsed[OldFails]++
		return
	}
	r.Calls++
	switch {
	case len(t.found) > 0:
		r.Different++
	case t.fails:
		r.FailAsBefore++
		r.Equal++
	default:
		r.Equal++
	}
	function, counted := t.call.Target.Type.String(), map[row]bool{}
	for _, f := range t.found {
		key, first := rowIn(r.differences, row{string(f.kind), function, f.where}, counted)
		if r.differences[key] == nil {
			r.differences[key] = &Difference{Kind: f.kind, Function: function, Where: key.where}
			r.Differences = append(r.Differences, r.differences[key])
		}
		if first {
			r.differences[key].add(t, f)
		}
	}
	for _, i := range t.ignored {
		key, first := rowIn(r.ignored, row{string(i.reason), function, i.where}, counted)
		if r.ignored[key] == nil {
			r.ignored[key] = &Ignored{Reason: i.reason, Function: function, Where: key.where}
			r.Ignored = append(r.Ignored, r.ignored[key])
		}
		if first {
			r.ignored[key].Calls++
		}
	}
}

func (d *Difference) add(t *trial, f finding) {
	d.Calls++
	if d.Calls > 1 && t.size >= d.Example.size {
		return
	}
	d.Example = Example{ID: t.call.Target.ID, Time: t.call.Time.UTC(), Line: t.line, Before: f.before, Now: f.now, size: t.size}
	if t.size <= largestExample {
		d.Example.Call = lineOf(t.call).end()
	}
}

func (r *Report) sort() {
	slices.SortFunc(r.Differences, func(a, b *Difference) int {
		return cmp.Or(slices.Index(kinds, a.Kind)-slices.Index(kinds, b.Kind), b.Calls-a.Calls, cmp.Compare(a.Function, b.Function), cmp.Compare(a.Where, b.Where))
	})
	slices.SortFunc(r.Ignored, func(a, b *Ignored) int {
		return cmp.Or(b.Calls-a.Calls, cmp.Compare(a.Function, b.Function), cmp.Compare(a.Where, b.Where), cmp.Compare(a.Reason, b.Reason))
	})
}

// sizeOf is about what a call takes in memory.
func sizeOf(c *recording.Call) int {
	const element = 100
	e, a := c.Entry(), &c.Answer
	return len(e.Request) + len(e.Answer) + len(c.Note) + element*(3+len(c.States)+len(c.Inputs)+len(a.Mutations)+len(a.Messages)+len(a.Delayed)+len(a.Egresses))
}
