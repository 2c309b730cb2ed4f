package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// undoing is the state of a run that has got a Cancel and has not ended yet.
const undoing = "undoing"

// longestResult is how many columns of a result the table of steps shows.
const longestResult = 200

// runDetails is the JSON document of the command workflows show.
type runDetails struct {
	Function    string            `json:"function"`
	ID          string            `json:"id"`
	State       string            `json:"state"` // not-started, running, undoing, done, failed or cancelled
	Version     string            `json:"version,omitempty"`
	MinVersion  int64             `json:"minVersion,omitempty"` // the lowest version= that may take the run
	Began       time.Time         `json:"began,omitzero"`
	Start       *workflow.Message `json:"start,omitempty"`
	Waits       []string          `json:"waits,omitempty"`
	Since       time.Time         `json:"since,omitzero"`
	Shown       json.RawMessage   `json:"shown,omitempty"`
	Ended       time.Time         `json:"ended,omitzero"`
	Result      *workflow.Message `json:"result,omitempty"`
	Signals     int               `json:"unreadSignals"`
	Starts      int               `json:"queuedStarts,omitempty"`
	Paused      bool              `json:"paused,omitempty"`
	Inputs      int               `json:"waitingInputs,omitempty"`
	Failure     *control.Failure  `json:"failure,omitempty"`
	Steps       []workflow.Span   `json:"steps"`
	NoTimer     []int             `json:"stepsWithoutTimer,omitempty"` // their numbers
	LastStep    string            `json:"lastStep,omitempty"`          // of a run that has ended: the step that failed, or else the last one
	Retries     int               `json:"retries,omitempty"`
	EarlyCancel bool              `json:"cancelWaits,omitempty"` // a Cancel is kept for the start
	Cancel      string            `json:"cancel,omitempty"`      // tells of a Cancel that the state does not show
	Earlier     string            `json:"earlierRun,omitempty"`  // the state of an earlier run that --history shows
	Older       []workflow.Row    `json:"olderRuns,omitempty"`   // the failed runs of a queue that --run shows
}

// NewWorkflowsShow returns the command workflows show.
func NewWorkflowsShow(p *cli.Program) *cobra.Command {
	var admin sessionFlags
	var history bool
	var name string
	cmd := &cobra.Command{
		Use:   "show NAMESPACE/NAME/ID",
		Short: "Show the steps of one run",
		Long: `Show one run of a workflow in a running application: its start, what it waits for, and its steps with their results. The steps of a
failed or cancelled run are kept for the workflow's keep_failed. Those of other ended runs are kept only with keep_steps. The function and
the id may also be two arguments.

A step is done, failed, waiting (the run waits for it), open (it has no result yet), abandoned (the run has ended without its result),
left (a time-out whose block was left in time, or a step that was taken back), or dropped (the journal had no room for its result).

For a step of wf.run, ATTEMPTS counts the attempts that have ended, and TOOK is the time of the last one. The other times are those of the
run's messages, as with wf.now(). A reply has the time of its cause, so a wf.call takes no time unless the function has waited for a timer
or a request. The command calls shows the times of the clock. Long results of steps are shortened, except with --output json.`,
		Example: `  statefun-kafka workflows show shop/order/17
  statefun-kafka workflows show shop/order 17 --output json`,
	}
	cmd.Flags().BoolVar(&history, "history", false, "show the last run whose steps were kept, also if a later run of a queue has begun")
	cmd.Flags().StringVar(&name, "run", "", "show this one of the older failed runs of a queue")
	return admin.runCommand(p, cmd, func(ctx context.Context, s *session, at protocol.Address) error {
		scope := newestRun
		if history || name != "" {
			scope = runOfHistory
		}
		run, address, err := s.findRun(ctx, at, scope)
		if err != nil {
			return err
		}
		if chosen := run.HistoryOf(name); chosen == nil && name != "" {
			return &cli.Failure{Title: "No such run", Detail: fmt.Sprintf("%s keeps no run %q", wording.AddressWord(at.String()), name), ExitCode: cli.ExitNotFound}
		} else if chosen != run.History {
			run = &workflow.Run{History: chosen}
		}
		areAll, err := s.readTimers(ctx, at, run)
		if err != nil {
			return err
		}
		d := detailsOf(run, address)
		if areAll {
			d.NoTimer = s.stepsWithoutTimer(ctx, at, run)
		}
		return s.print(d, func() error {
			err := s.printRun(at, d)
			s.printOpenCalls(ctx, at, d)
			return err
		})
	})
}

// readTimers adds the delayed messages of the address to its run, and reports whether it could read them all.
func (s *session) readTimers(ctx context.Context, at protocol.Address, run *workflow.Run) (areAll bool, err error) {
	delayed, err := s.api.DelayedMessages(ctx, at, mostInputs)
	if err != nil {
		return false, err
	}
	areAll = !delayed.More
	for i := range delayed.Timers {
		timer := &delayed.Timers[i]
		run.AddTimer(timer.Value.Type, timer.Value.Bytes, timer.Due)
		areAll = areAll && timer.Value.Bytes != nil
	}
	return areAll, nil
}

// stepsWithoutTimer returns the numbers of the sleeps and time-outs for which no delayed message waits. A timer that has just ended is among
// the waiting messages or in the journal, so both are read again, in that order.
func (s *session) stepsWithoutTimer(ctx context.Context, at protocol.Address, run *workflow.Run) (numbers []int) {
	for _, step := range run.Timeline() {
		if step.Pending() && !step.Due.IsZero() && !step.HasTimer {
			numbers = append(numbers, step.Number)
		}
	}
	if numbers == nil {
		return nil
	}
	if address, err := s.api.Address(ctx, at); err != nil || address.WaitingInputs > 0 {
		return nil
	}
	if again, err := s.readRun(ctx, at, newestRun); err != nil || !reflect.DeepEqual(again.Journal, run.Journal) {
		return nil
	}
	return numbers
}

func detailsOf(run *workflow.Run, address *control.Address) *runDetails {
	d := &runDetails{Function: address.Function, ID: address.ID, State: workflow.Running, Failure: address.Failure, Steps: run.Timeline()}
	d.Paused, d.Inputs = address.Status == control.StatusPaused, address.WaitingInputs
	d.Signals, d.Starts = run.Unread()
	d.EarlyCancel, d.Cancel = run.CancelWaits(), run.CancelNote()
	if j := run.Current(); j != nil {
		d.Began, d.Start, d.Retries, d.Version, d.LastStep = workflow.Time(j.Began), j.Start, j.Epoch, j.End.Version, j.End.Step
		d.MinVersion = j.Version
	}
	if earlier := run.Earlier(); earlier != nil {
		d.Earlier = earlier.State
	}
	for _, h := range run.Histories() {
		if h != run.History {
			d.Older = append(d.Older, h.End.Row(address.Address()))
		}
	}
	switch ended := run.Outcome(); {
	case ended != nil:
		d.State, d.Ended, d.Result, d.Shown = ended.State, workflow.Time(ended.At), ended.Result, ended.Shown
		d.Signals += ended.Unread
		return d
	case run.Journal == nil:
		d.State = workflow.NotStarted
		return d
	}
	if status := run.Status; status != nil {
		d.Version, d.Waits, d.Since, d.Shown = status.Version, status.Waits, status.Since, status.Shown
	}
	if run.Undoing() {
		d.State = undoing
	}
	return d
}

func (s *session) printRun(at protocol.Address, d *runDetails) error {
	fmt.Fprintf(s.Out, "%s: %s\n\n", wording.AddressWord(at.String()), cli.QuoteUnprintable(d.State))
	var failure, paused, earlier string
	if d.Earlier != "" {
		earlier = d.Earlier + ", see " + s.nextCommand("workflows", "show", wording.Address(at.String()), "--history")
	}
	if d.Paused {
		paused = "yes, until " + s.nextCommand("resume", wording.Address(at.String()))
	}
	if d.Failure != nil {
		failure = cli.FailureCause(d.Failure.Error)
	}
	for _, fact := range [][2]string{
		{"version", d.Version}, {"needs version", cli.BlankIfZero(int(d.MinVersion))},
		{"began", dateAndAge(d.Began)}, {"start", d.Start.Text()}, {"waits for", strings.Join(d.Waits, ", ")},
		{"since", dateAndAge(d.Since)}, {"shows", string(d.Shown)}, {"ended", dateAndAge(d.Ended)}, {"result", d.Result.Text()},
		{"ended at step", d.LastStep}, {"retries", cli.BlankIfZero(d.Retries)}, {"earlier run", earlier}, {"Cancel", d.Cancel},
		{"unread signals", cli.BlankIfZero(d.Signals)}, {"queued starts", cli.BlankIfZero(d.Starts)},
		{"paused", paused}, {"messages wait", cli.BlankIfZero(d.Inputs)}, {"failing", failure},
	} {
		if fact[1] != "" {
			fmt.Fprintf(s.Out, "%-16s%s\n", fact[0]+":", cli.QuoteUnprintable(fact[1]))
		}
	}
	for i := range d.Older {
		r := &d.Older[i]
		text := fmt.Sprintf("--run %s, %s at %s: %s", r.Run, r.State, r.Time.Local().Format(time.DateTime), r.Reason)
		fmt.Fprintf(s.Out, "%-16s%s\n", "older run:", cli.Truncate(cli.Flatten(text), longestResult))
	}
	if len(d.Steps) == 0 {
		if d.State == workflow.Done && d.Start == nil {
			fmt.Fprintln(s.Out, "\nThe steps of a run that is done are kept only in Python, with keep_steps=True.")
		}
		return nil
	}
	fmt.Fprintln(s.Out)
	return s.printSteps(d)
}

func (s *session) printSteps(d *runDetails) error {
	t := cli.NewTable("#", "STEP", "STATE", "BEGAN", "TOOK", "ATTEMPTS", "RESULT")
	for i := range d.Steps {
		step := &d.Steps[i]
		t.Add(strconv.Itoa(step.Number), cli.QuoteUnprintable(step.Name), step.State, cli.LocalTime(step.Began), took(step),
			cli.BlankIfZero(step.Attempts), d.resultOf(step))
	}
	if err := t.Print(s.Out); err != nil || d.NoTimer == nil {
		return err
	}
	fmt.Fprintf(s.Out, "\nA step without a timer never ends. An import, a revert or a dead letter may have taken its timer: %s\n",
		s.nextCommand("dead-letters", "--function", d.Function))
	return nil
}

// resultOf is the last column of a step.
func (d *runDetails) resultOf(step *workflow.Span) string {
	brief := func(text string) string { return cli.Truncate(cli.QuoteUnprintable(text), longestResult) }
	result := step.Outcome()
	switch {
	case slices.Contains(d.NoTimer, step.Number):
		result = "no timer found"
	case step.Pending() && !step.Due.IsZero():
		result = "due " + until(&step.Due)
	}
	var parts []string
	for _, text := range []string{result, step.Remark()} {
		if text != "" {
			parts = append(parts, brief(text))
		}
	}
	if step.Place != "" {
		parts = append(parts, "raised at "+cli.QuoteUnprintable(step.Place))
	}
	return strings.Join(parts, "; ")
}

func dateAndAge(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return fmt.Sprintf("%s (%s ago)", t.Local().Format(time.DateTime), since(&t))
}

// took is empty for a step without a result, and for one that took no time.
func took(step *workflow.Span) string {
	switch d := step.Took(); {
	case d <= 0:
		return ""
	case d < 2*time.Second:
		return fmt.Sprintf("%dms", d.Milliseconds())
	default:
		return cli.Age(d)
	}
}
