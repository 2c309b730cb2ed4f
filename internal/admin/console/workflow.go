package console

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

const (
	// stepRows is how many steps a page has. A run may have thousands, and the page is fetched every two seconds.
	stepRows = 50
	// pendingSteps is the value of the parameter steps for the steps that have no result yet. Otherwise it is the number of the first step to show.
	pendingSteps = "open"
	// failedSteps is its value for the steps that have failed, also in an attempt only.
	failedSteps = "failed"
	// leastBar is the width of the bar of a step that took no time, in per cent.
	leastBar = 0.8
)

// runPart is the run of a workflow, with a page of its steps.
type runPart struct {
	*workflow.Run
	State    string              // that heads the page
	Retries  []*workflow.Journal // the histories that can be retried, beside that of this run
	MayRetry bool
	IsPast   bool   // the user has asked for the run of the history
	Refusal  string // why a part of the run is not shown
	Signals  int    // that wait, and Starts that wait for their turn
	Starts   int
	Total    int // steps
	Caption  string
	Links    []link // to other pages of steps; Path is the value of the parameter steps
	Rows     []stepRow
	// From is the left end of the bars. Axis and Length are the texts at both ends.
	From         time.Time
	Axis, Length string
}

type stepRow struct {
	*workflow.Span
	Took     string
	X, Width float64 // of its bar, in per cent
}

// EndedAt is when the last run has ended.
func (p *runPart) EndedAt() time.Time { return workflow.Time(p.Outcome().At) }

// Reason is why the run has failed unexpectedly. The application's own failure is shown whole, because
// it can have more fields.
func (p *runPart) Reason() string {
	if j := p.Current(); j != nil && j.End.Row(protocol.Address{}).Unexpected {
		return j.End.Reason
	}
	return ""
}

// runOf returns nil for an address that has no state of a workflow.
func runOf(r *request, states *adminapi.StateList, timers []control.Timer) *runPart {
	if !slices.ContainsFunc(states.State, func(s control.StateValue) bool { return workflow.IsState(s.Value.Type) }) {
		return nil
	}
	reader := runReader(r, r.query("function"), r.query("id"), states)
	reader.Past = r.query("run") == "history"
	run, err := reader.Read()
	p := &runPart{Run: run, IsPast: reader.Past, State: stateOf(run)}
	if err != nil {
		p.Refusal = "A part of the run is not shown, because " + err.Error() + "."
		p.State = unknownState
	}
	if err != nil && !p.IsPast {
		p.State = listedState(r)
	}
	p.findRetries()
	for i := range timers {
		p.AddTimer(timers[i].Value.Type, timers[i].Value.Bytes, timers[i].Due)
	}
	p.Signals, p.Starts = p.Unread()
	all := p.Timeline()
	p.Total = len(all)
	if p.Total > 0 {
		p.draw(p.choose(all, r.query("steps")), time.Now())
	}
	return p
}

// The console tells these states apart, beside those of workflow.Row.
const (
	retrying     = "retrying"
	cancelling   = "cancelling"
	unknownState = "unknown"
)

func stateOf(run *workflow.Run) string {
	switch ended := run.Outcome(); {
	case ended != nil:
		return ended.State
	case run.Undoing():
		return cancelling
	case run.Retrying():
		return retrying
	case run.Journal != nil:
		return workflow.Running
	case run.Inbox != nil:
		return workflow.NotStarted
	}
	return unknownState
}

func stateOfRow(row workflow.Row) string {
	if row.Retrying {
		return retrying
	}
	return row.State
}

// mayHaveReason reports whether a row whose texts are hidden would have a reason among them.
func mayHaveReason(row workflow.Row) bool {
	return row.Retrying || !slices.Contains([]string{workflow.Running, workflow.Done, workflow.NotStarted}, row.State)
}

// listedState takes the state of the page's run from the list, which needs no right to read values.
func listedState(r *request) string {
	var stored adminapi.StoredRunList
	in := adminapi.RunsInput{Function: r.query("function"), Prefix: r.query("id"), Limit: 1}
	if r.get("/runs/stored", in.Values(), &stored) != nil || len(stored.Addresses) == 0 || stored.Addresses[0].Address().ID != in.Prefix {
		return unknownState
	}
	rows := stored.Addresses[0].Runs
	newest := slices.IndexFunc(rows, func(row workflow.Row) bool { return !row.Past && row.State != workflow.NotStarted })
	if newest < 0 {
		newest = len(rows) - 1
	}
	return stateOfRow(rows[newest])
}

func (p *runPart) findRetries() {
	for _, history := range p.Histories() {
		switch obstacle := p.ObstacleToRetry(history.Run); {
		case obstacle != workflow.NoObstacle && obstacle != workflow.GotCancel:
		case history == p.Current():
			p.MayRetry = true
		default:
			p.Retries = append(p.Retries, history)
		}
	}
}

// runReader reads the run of an address. Its first attempt uses the states that are listed already, if any.
func runReader(r *request, function, id string, listed *adminapi.StateList) adminapi.RunReader {
	get := func(into any, parts ...string) error {
		path, query := at(function, id, parts...)
		return r.get(path, query, into)
	}
	return adminapi.RunReader{
		List: func() (list *adminapi.StateList, err error) {
			list, listed = listed, nil
			if list == nil {
				err = get(&list, "state")
			}
			return list, err
		},
		Value: func(name string) (value *control.StateValue, err error) {
			err = get(&value, "state", name)
			return value, err
		},
	}
}

func hasError(s workflow.Span) bool { return s.State == workflow.StepFailed || s.Error != "" }

// only returns the first page of the steps that have something, and sets the caption and the links.
func (p *runPart) only(all []workflow.Span, what string, has func(workflow.Span) bool) []workflow.Span {
	found := slices.DeleteFunc(all, func(s workflow.Span) bool { return !has(s) })
	p.Caption = one(len(found), "step has", "steps have") + " " + what + "."
	if len(found) > stepRows {
		p.Caption += fmt.Sprintf(" These are the first %d.", stepRows)
	}
	p.Links = []link{{"", "All steps"}}
	return found[:min(len(found), stepRows)]
}

// choose returns the steps of the page, by default the last ones, and sets the caption and the links.
func (p *runPart) choose(all []workflow.Span, steps string) []workflow.Span {
	switch steps {
	case pendingSteps:
		return p.only(all, "no result yet", func(s workflow.Span) bool { return s.Pending() })
	case failedSteps:
		return p.only(all, "an error", hasError)
	}
	last := max(len(all)-stepRows, 0) + 1
	first, err := strconv.Atoi(steps)
	if err != nil || first < 1 || first > last {
		first = last
	}
	end := min(first-1+stepRows, len(all))
	p.Caption = fmt.Sprintf("Steps %s to %s of %s.", number(first), number(end), number(len(all)))
	if first > 1 {
		p.Links = append(p.Links, link{"1", "First steps"}, link{strconv.Itoa(max(first-stepRows, 1)), "Earlier steps"})
	}
	if first < last {
		p.Links = append(p.Links, link{strconv.Itoa(end + 1), "Later steps"}, link{"", "Last steps"})
	}
	if last > 1 && slices.ContainsFunc(all, hasError) {
		p.Links = append(p.Links, link{failedSteps, "Steps with an error"})
	}
	if last > 1 && p.Journal != nil {
		p.Links = append(p.Links, link{pendingSteps, "Steps without a result"})
	}
	return all[first-1 : end]
}

// draw gives the steps bars on an axis that is just long enough for them. The bar of a step without a result ends now.
func (p *runPart) draw(spans []workflow.Span, now time.Time) {
	if len(spans) == 0 {
		return
	}
	endOf := func(s *workflow.Span) time.Time {
		if s.Pending() {
			return now
		}
		return cmp.Or(s.Ended, s.Began)
	}
	p.From = slices.MinFunc(spans, func(a, b workflow.Span) int { return a.Began.Compare(b.Began) }).Began
	var length time.Duration
	for i := range spans {
		length = max(length, endOf(&spans[i]).Sub(p.From))
	}
	p.Axis, p.Length = p.From.Format(time.DateTime)+" UTC", "+"+elapsed(length)
	share := func(d time.Duration) float64 { return (100 - leastBar) * float64(d) / float64(max(length, 1)) }
	for _, s := range spans {
		took := max(endOf(&s).Sub(s.Began), 0) // The clocks of functions and workers may differ.
		row := stepRow{Span: &s, X: share(s.Began.Sub(p.From)), Width: leastBar + share(took)}
		if s.Attempts > 0 && !s.Pending() { // The bar has the earlier attempts and the pauses too.
			took = s.Took()
		}
		if took > 0 {
			row.Took = elapsed(took)
		}
		p.Rows = append(p.Rows, row)
	}
}

// elapsed is duration with milliseconds, which is all that most steps take.
func elapsed(d time.Duration) string {
	if d < 2*time.Second {
		return fmt.Sprintf("%d ms", d.Milliseconds())
	}
	return duration(d)
}
