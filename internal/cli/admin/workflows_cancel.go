package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// What is known of a run after its Cancel was committed, besides undoing and the states of a run that has ended.
const (
	cancelSent  = "sent"     // the run has not been seen to get the Cancel
	runGone     = "ended"    // the run is over, and its result is not kept
	runFollowed = "followed" // another run of the id has begun, which does away with the result
)

// mostInputs is how many waiting or delayed messages the admin API lists.
const mostInputs = 1000

// cancelResult is the JSON document of the command workflows cancel.
type cancelResult struct {
	changeResult
	State   string           `json:"state,omitempty"` // absent in a dry run
	Waits   []string         `json:"waits,omitempty"`
	Ahead   int              `json:"messagesAhead,omitempty"` // that wait before the Cancel
	Failure *control.Failure `json:"failure,omitempty"`
	// Earlier says that the run had a Cancel already, so none was sent.
	Earlier bool `json:"sentEarlier,omitempty"`
}

// cancellation is one run of the command workflows cancel.
type cancellation struct {
	*session
	change  changeFlags
	force   bool
	again   bool
	timeout time.Duration
	at      protocol.Address
}

// NewWorkflowsCancel returns the command workflows cancel.
func NewWorkflowsCancel(p *cli.Program) *cobra.Command {
	var admin sessionFlags
	var c cancellation
	cmd := &cobra.Command{
		Use:   "cancel NAMESPACE/NAME/ID",
		Short: "Cancel one run",
		Long: `Cancel one run of a workflow. The command sends Cancel behind the messages that wait at the address, and
watches the run. The workflow's code gets Cancelled, and may undo its steps. With --force none of its code runs, so nothing is undone, and
the messages that fail before the Cancel become dead letters. The function and the id may also be two arguments.

Without --force the command only watches if a Cancel waits
for the run, or if the run has got one and you do not give --again. It sends none to a run that has not begun.

The command succeeds only when it has seen the run end as cancelled. It exits with 6 if the run has ended in another way, and with 7 if the
run is still undoing or has not got the message within --timeout. The message stays committed then.
It exits with 8 if it cannot see how the run has ended, because the next start of a queue has taken its place.`,
		Example: `  statefun-kafka workflows cancel shop/order/17
  statefun-kafka workflows cancel shop/order 17 --force --yes`,
	}
	c.change.addWithoutAbandon(cmd.Flags())
	cmd.Flags().BoolVar(&c.force, "force", false, "end the run without running its code, also if no version of the code fits it")
	cmd.Flags().BoolVar(&c.again, "again", false, "send another Cancel to a run that is undoing its steps; it ends only a sleep or a receive outside a shield")
	cmd.Flags().DurationVar(&c.timeout, "timeout", 10*time.Second, "how long to wait for the run to end")
	return admin.runCommand(p, cmd, func(ctx context.Context, s *session, at protocol.Address) error {
		c.session, c.at = s, at
		return c.run(ctx)
	})
}

func (c *cancellation) word() string { return wording.AddressWord(c.at.String()) }

func (c *cancellation) run(ctx context.Context) error {
	waits, err := c.isWaiting(ctx, c.at, workflow.CancelType) // first, because a Cancel moves from there into the journal
	if err != nil {
		return err
	}
	before, address, err := c.findRun(ctx, c.at, c.scope())
	if err != nil {
		return err
	}
	if err := c.check(before, address); err != nil {
		return err
	}
	result := &cancelResult{changeResult: changeResult{DryRun: c.change.dryRun}, Earlier: !c.force && (waits || before.Undoing() && !c.again)}
	if result.Earlier {
		result.Partition, result.Done = address.Partition, "sent nothing, because "+c.word()+" has a Cancel already"
	} else if err := c.send(ctx, before, result); err != nil {
		return err
	}
	text, code := c.change.resultText(result.Done), cli.ExitOK
	if !c.change.dryRun {
		unseen := c.watch(ctx, before, result)
		text, code = c.describe(result, unseen)
	}
	if err := c.print(result, func() error { fmt.Fprintln(c.Out, text); return nil }); err != nil || code == cli.ExitOK {
		return err
	}
	return cli.StderrOnly(&cli.Failure{Title: "Not cancelled", Detail: "the run was not seen to end as cancelled", ExitCode: code})
}

// scope leaves the steps out for a forced Cancel, which has to end a run with damaged pages too.
func (c *cancellation) scope() runScope {
	if c.force {
		return withoutSteps
	}
	return newestRun
}

// send asks the user, and sends the Cancel.
func (c *cancellation) send(ctx context.Context, before *workflow.Run, result *cancelResult) error {
	cancel, what := before.PlanCancel(c.word(), c.force)
	message, err := json.Marshal(cancel)
	if err != nil {
		return err
	}
	send := client.Send(c.at, adminapi.Message{Type: workflow.CancelType, Bytes: message})
	if err := c.confirm(ctx, &c.change, what, c.dryRunOf(ctx, send)); err != nil {
		return err
	}
	done, err := c.api.Change(ctx, send, client.How{DryRun: c.change.dryRun})
	if err == nil {
		result.Committed = *done
	}
	return err
}

// check refuses a Cancel that cannot end a run now. One before the start would be kept, and cancel a run that the user has not seen.
func (c *cancellation) check(run *workflow.Run, address *control.Address) error {
	var detail string
	switch {
	case run.Journal == nil && run.Outcome() == nil:
		return &cli.Failure{Title: "No such run", Detail: "the run of " + c.word() + " has not begun; only signals wait for it", ExitCode: cli.ExitNotFound}
	case run.Journal == nil:
		detail = fmt.Sprintf("the run of %s has ended already, as %s", c.word(), run.Outcome().State)
	case waitsForNewerCode(address.Failure): // The Cancel waits too, and the newer code undoes the steps.
		return nil
	case !c.force && isMisfit(address.Failure): // The Cancel would fail too, and stand in the way of one with force.
		detail = fmt.Sprintf("no version of the code fits the run of %s, so it cannot undo its steps: deploy the code that began it, or give --force", c.word())
	default:
		return nil
	}
	return &cli.Failure{Title: "Not cancelled", Detail: detail, ExitCode: cli.ExitConflict}
}

func isMisfit(f *control.Failure) bool { return f != nil && f.Status == workflow.MisfitStatus }

func waitsForNewerCode(f *control.Failure) bool {
	return isMisfit(f) && workflow.WaitsForNewerCode(f.Error)
}

// watch looks at the run until it has ended or the time is up, and fills in the result. It returns why the last look has failed, if it has.
func (c *cancellation) watch(ctx context.Context, before *workflow.Run, result *cancelResult) (unseen error) {
	result.State = cancelSent
	hasEnded := lookUntil(ctx, c.timeout, func() bool {
		var run *workflow.Run
		run, unseen = c.readRun(ctx, c.at, c.scope())
		return unseen == nil && result.note(before, run)
	})
	if hasEnded {
		return nil
	}
	if err := cmp.Or(context.Cause(ctx), unseen); err != nil {
		return err
	}
	return c.findObstacles(ctx, result)
}

// note takes the state of the result from a look at the run, and reports whether the run has ended.
func (r *cancelResult) note(before, now *workflow.Run) (ended bool) {
	r.Waits = nil
	switch end := now.EndOf(before.Journal.Run, before.Journal.Epoch); {
	case end != nil:
		r.State = end.State
		return true
	case isFollowed(before, now):
		r.State = runFollowed
		return true
	case now.Ended != nil && (before.Ended == nil || before.Ended.At != now.Ended.At): // The result of an earlier run may still be kept.
		r.State = now.Ended.State
		return true
	case now.Journal == nil:
		r.State = runGone
		return true
	case now.Undoing():
		r.State = undoing
	}
	if now.Status != nil {
		r.Waits = now.Status.Waits
	}
	return false
}

// isFollowed reports whether the states may be those of a later run. A restart gives a run another id too, but keeps the digest of its start.
// Runs whose starts have waited in a queue have no digest, so their ends cannot be told apart.
func isFollowed(before, now *workflow.Run) bool {
	was := before.Journal
	if now.Journal != nil {
		return now.Journal.Run != was.Run && (was.Asked == "" || now.Journal.Asked != was.Asked)
	}
	_, queued := before.Unread()
	return now.Ended != nil && (now.Ended.Asked != was.Asked || queued > 0)
}

// findObstacles notes whether the address fails, and how many messages wait before the first Cancel of this kind.
func (c *cancellation) findObstacles(ctx context.Context, result *cancelResult) error {
	address, err := c.api.Address(ctx, c.at)
	if err != nil {
		return err
	}
	result.Failure = address.Failure
	waiting, err := c.api.Messages(ctx, c.at, mostInputs)
	if err != nil {
		return err
	}
	first := slices.IndexFunc(waiting.Inputs, func(m control.Input) bool {
		var cancel workflow.Cancel
		return m.Value.Type == workflow.CancelType && json.Unmarshal(m.Value.Bytes, &cancel) == nil && (cancel.Force || !c.force)
	})
	result.Ahead = max(first, 0)
	if first < 0 && waiting.More {
		result.Ahead = len(waiting.Inputs)
	}
	return nil
}

// describe says what is known of the run and what to do next, and chooses the exit code.
func (c *cancellation) describe(r *cancelResult, unseen error) (text string, code int) {
	text = "the Cancel for " + c.word() + " is committed"
	if r.Earlier {
		text = "no Cancel was sent: an earlier one for " + c.word() + " is committed"
	}
	switch r.State {
	case workflow.Cancelled:
		return "the run of " + c.word() + " is cancelled", cli.ExitOK
	case runGone:
		return text + ", and the run has ended; its result is not kept, so it is unknown whether it was cancelled", cli.ExitUnknown
	case runFollowed:
		return text + ", and another run of the id has begun since; the result of the one before is not kept, so it is unknown whether it was cancelled" +
			"\nA further Cancel would be for the new run. To see that run: " + c.nextCommand("workflows", "show", wording.Address(c.at.String())), cli.ExitUnknown
	case undoing:
		text += ", and the run is still undoing its steps: it waits for " + cli.QuoteUnprintable(strings.Join(r.Waits, ", "))
	case cancelSent:
		text += ", but the run has not been seen to get it"
	default:
		return text + ", but the run has ended as " + cli.QuoteUnprintable(r.State), cli.ExitConflict
	}
	if unseen != nil {
		text += "\nThe last look at the run has failed: " + cli.ExplainAPIError(unseen)
	}
	return text + c.advise(r), cli.ExitPartial
}

func (c *cancellation) advise(r *cancelResult) (text string) {
	address := wording.Address(c.at.String())
	if r.Failure != nil {
		text = "\nThe address fails: " + cli.FailureCause(r.Failure.Error)
	}
	if r.Ahead > 0 {
		text += "\nThe Cancel waits behind " + cli.Count(r.Ahead, "message") + "."
	}
	switch {
	case waitsForNewerCode(r.Failure) && !c.force:
		return text + "\nThe run is cancelled when a server with the newer code answers. To follow it: " + c.nextCommand("workflows", "show", address)
	case isMisfit(r.Failure) && !c.force:
		return text + "\nDeploy the code that began this run. To end the run without undoing it: " + c.nextCommand("workflows", "cancel", address, "--force")
	case isMisfit(r.Failure) && r.Ahead > 0:
		return text + "\nThe worker has not cleared the way for the forced Cancel yet. Deploy the code that began this run, or " +
			"skip each\nmessage before the Cancel, which makes it a dead letter: " + c.nextCommand("skip", address)
	case r.Failure != nil && r.Ahead > 0:
		return text + "\nDeploy a fix, or skip each message before the Cancel that fails, which makes it a dead letter: " + c.nextCommand("skip", address)
	case r.State == cancelSent:
		return text + "\nTo see why it waits: " + c.nextCommand("address", address)
	case r.Earlier:
		text += "\nTo end a sleep or a receive of the undoing: " + c.nextCommand("workflows", "cancel", address, "--again")
	}
	return text + "\nTo follow it: " + c.nextCommand("workflows", "show", address)
}
