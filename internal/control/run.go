package control

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

// Runs lists the runs of workflows.
type Runs interface {
	// EndedRuns reads the history of the whole application, the newest run first. The argument after is the Next of the page before.
	EndedRuns(ctx context.Context, q RunQuery, after *int64) (EndedRunPage, error)
	// RunGaps lists the runs that this worker has left out of the history, and that the history does not tell of yet.
	RunGaps(ctx context.Context) ([]RunGap, error)
	// StoredRuns lists the runs that the committed states of this worker's addresses know of, in the order of CompareAddresses.
	StoredRuns(ctx context.Context, q RunQuery, after *protocol.Address) (StoredRunPage, error)
	// OwnFailures lists the recent ends that this worker has committed: unexpected failures, and the
	// ends of retried runs, which outdate failures.
	OwnFailures(ctx context.Context) ([]workflow.Row, error)
	// RecordedFailures lists such ends of all workers, from the history. With an error, the list may lack some.
	RecordedFailures(ctx context.Context) ([]workflow.Row, error)
}

// These errors of RecordedFailures also occur in a healthy application.
var (
	// ErrNoHistory says that there is no topic of runs, as in each application without workflows.
	ErrNoHistory = errors.New("the application has no topic of runs")
	// ErrPartialHistory says that the topic of runs has not shown all recent ends.
	ErrPartialHistory = errors.New("the history of the last hour is incomplete")
)

const (
	// FailedRunsFor is for how long a failure is recent.
	FailedRunsFor = time.Hour
	// MostFailedRuns is how many recent failures of one workflow a worker lists.
	MostFailedRuns = 1000
)

// RunQuery selects runs. What is empty selects all.
type RunQuery struct {
	Function string // namespace/name
	Prefix   string // of the id
	State    string
	Reason   string    // a part of the reason
	Retried  bool      // only the rows that follow a retry
	From, To time.Time // From is inclusive, To exclusive
	Limit    int
	Until    time.Time // when to stop looking and return what was found; zero: never
}

// Selects reports whether a run belongs to the list. One that cannot be read does, because it may be in any state.
func (q *RunQuery) Selects(r *workflow.Row) bool {
	if q.Function != "" && r.Function != q.Function || !strings.HasPrefix(r.ID, q.Prefix) || q.Retried && r.Epoch == 0 {
		return false
	}
	return r.State == workflow.Unreadable || (q.State == "" || r.State == q.State) && strings.Contains(r.Reason, q.Reason) && q.Overlaps(r.Time, r.Time)
}

// Overlaps reports whether the query selects a time from first to last.
func (q *RunQuery) Overlaps(first, last time.Time) bool {
	return !last.Before(q.From) && (q.To.IsZero() || first.Before(q.To))
}

// RunGap is a time for which the history may lack runs. Its JSON is also stored in the topic of runs.
type RunGap struct {
	From time.Time `json:"from,omitzero" required:"false" doc:"Absent if the gap has no known beginning"`
	To   time.Time `json:"to"`
	Why  string    `json:"why"`
}

// String says what is missing, and why.
func (g RunGap) String() string {
	when := "before "
	if !g.From.IsZero() {
		when = "from " + g.From.UTC().Format(time.RFC3339) + " to "
	}
	return "the history may lack runs that ended " + when + g.To.UTC().Format(time.RFC3339) + ": " + g.Why
}

// EndedRunPage is a part of the history.
type EndedRunPage struct {
	Runs   []workflow.Row
	Gaps   []RunGap
	Begins time.Time // where the history begins, on the last page; zero if it begins with the application
	Next   *int64    // nil on the last page
}

// AddressRuns are the selected runs of one address, at least one.
type AddressRuns struct {
	Runs []workflow.Row `json:"runs" nullable:"false" minItems:"1"`
}

// Address returns the address of the runs.
func (a AddressRuns) Address() protocol.Address { return a.Runs[0].Address() }

// StoredRunPage is a part of the runs that addresses know of.
type StoredRunPage struct {
	Addresses  []AddressRuns
	Partitions []int32           // those that were searched
	Next       *protocol.Address // nil on the last page
}
