package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// What is known of the retry of a run, besides running and the states of a run that has ended again.
const (
	retryRefused = "refused" // no Retry was sent
	retryPlanned = "planned" // in a dry run
	retrySent    = "sent"    // the Retry is committed, and the run has not been seen to begin again
	retryUnknown = "unknown"
)

// previewPatience bounds the time for previews that do not come, so that a silent server does not cost it for each of many runs.
const previewPatience = 20 * time.Second

// retryReport is the JSON document of the command workflows retry.
type retryReport struct {
	DryRun bool          `json:"dryRun"`
	Runs   []*retriedRun `json:"runs"`
}

// retriedRun is what the command plans for one address, and what it has seen of that.
type retriedRun struct {
	Function    string         `json:"function"`
	ID          string         `json:"id"`
	Run         string         `json:"run,omitempty"`
	State       string         `json:"state"`
	Detail      string         `json:"detail"`
	Plan        *workflow.Plan `json:"plan,omitempty"`
	Overtaken   bool           `json:"overtaken,omitempty"` // a later run of the queue has ended since
	Transaction string         `json:"transaction,omitempty"`

	Preview *workflow.RetryPreview `json:"preview,omitempty"`
	Restart *workflow.RestartPlan  `json:"restart,omitempty"` // in the place of Plan and Preview

	at    protocol.Address
	first string // see Journal.FirstRun
	epoch int    // of its history
	send  client.Change
	code  int // the exit code, if this is the only run

	dryRunErr error
}

// retrying is one run of the command workflows retry, or workflows restart.
type retrying struct {
	*session
	change        changeFlags
	selected      runFilterFlags
	step, runName string
	newKey, force bool
	timeout       time.Duration
	runs          []*retriedRun

	restarts        bool
	acceptKeyChange bool
	unanswered      time.Duration // spent on previews that have not come
}

// NewWorkflowsRetry returns the command workflows retry.
func NewWorkflowsRetry(p *cli.Program) *cobra.Command {
	var admin sessionFlags
	var r retrying
	cmd := &cobra.Command{
		Use:   "retry [NAMESPACE/NAME/ID…]",
		Short: "Run failed or cancelled runs again",
		Long: `Run failed or cancelled runs again from their failed steps. Name addresses, or select runs as with workflows list. The command first says
which steps will repeat, and whether their idempotency keys stay. After a compensation, use workflows restart.

The command succeeds when it has seen each run begin again. A run may still fail. It exits with 7 if a run was not seen to begin
within --timeout, or if some of several are refused.`,
		Example: `  statefun-kafka workflows retry shop/order/17
  statefun-kafka workflows retry shop/order/17 --from 'run charge' --new-key
  statefun-kafka workflows retry --function shop/order --since 12h --dry-run`,
		ValidArgsFunction: admin.completeAddress(p),
	}
	flags := cmd.Flags()
	r.addFilters(cmd, p, &admin)
	r.change.addWithoutAbandon(flags)
	flags.StringVar(&r.step, "from", "", "the step to begin at, by its name in workflows show")
	flags.StringVar(&r.runName, "run", "", "an earlier failed run of a queue, by its name in workflows show")
	flags.BoolVar(&r.newKey, "new-key", false, "give that step a new idempotency key, for a service that remembers its refusal")
	flags.BoolVar(&r.acceptKeyChange, "accept-key-change", false, "retry although an attempted step may get another idempotency key, as with --from")
	flags.BoolVar(&r.force, "force", false, "retry a run although it has failed and got a Cancel")
	flags.DurationVar(&r.timeout, "timeout", 10*time.Second, "how long to wait for the runs to begin again")
	return admin.command(p, cmd, func(ctx context.Context, s *session, args []string) error {
		r.session = s
		return r.run(ctx, args, slices.ContainsFunc(retryFilters, flags.Changed))
	})
}

func newRetriedRun(at protocol.Address) *retriedRun {
	return &retriedRun{Function: at.Type.String(), ID: at.ID, State: retryPlanned, Detail: "nothing was changed", at: at}
}

func notRetried(code int, format string, args ...any) error {
	return &cli.Failure{Title: "Not retried", Detail: fmt.Sprintf(format, args...), ExitCode: code}
}

// checkHistory refuses an address that is busy, or has no history of a failed or cancelled run.
func (r *retrying) checkHistory(run *retriedRun, heads *workflow.Run) error {
	address := run.word()
	switch obstacle := heads.ObstacleToRetry(run.Run); {
	case obstacle == workflow.UnderWay:
		return notRetried(cli.ExitConflict, "a run of %s is under way", address)
	case obstacle == workflow.NeverEnded:
		return notRetried(cli.ExitNotFound, "%s has no run that has ended, or its steps are no longer kept", address)
	case obstacle == workflow.StepsNotKept && run.Run != "":
		return notRetried(cli.ExitNotFound, "%s keeps no run %q: see %s", address, run.Run, r.showCommand(run))
	case obstacle == workflow.StepsNotKept:
		return notRetried(cli.ExitNotFound, "the steps of %s are not kept: keep_failed is over, or the run has ended on an SDK that keeps none", address)
	case obstacle == workflow.EndedAsDone:
		return notRetried(cli.ExitConflict, "the last run of %s is done", address)
	case obstacle == workflow.GotCancel && !r.force:
		return notRetried(cli.ExitConflict, "a Cancel has come for the run of %s: to run it again all the same, give --force", address)
	}
	return nil
}

// plan makes the checks of the SDK, whose refusal would only be in the function's log.
func (r *retrying) plan(ctx context.Context, run *retriedRun, heads *workflow.Run) error {
	if err := r.checkHistory(run, heads); err != nil {
		return err
	}
	past, err := r.readRun(ctx, run.at, runOfHistory)
	if err != nil {
		return err
	}
	history := past.HistoryOf(run.Run)
	if history == nil || history.End != heads.HistoryOf(run.Run).End {
		return notRetried(cli.ExitConflict, "the run of %s has just changed: see %s", run.word(), r.showCommand(run))
	}
	run.Run, run.first, run.Overtaken = history.Run, history.FirstRun(), heads.Earlier() != nil || history != past.History
	run.epoch = history.Epoch
	if r.restarts {
		return r.planRestart(ctx, run, history)
	}
	return r.planRetry(ctx, run, history)
}

func (r *retrying) planRetry(ctx context.Context, run *retriedRun, history *workflow.Journal) error {
	address := run.word()
	run.Plan = history.PlanRetry(r.step)
	switch {
	case run.Plan == nil:
		return notRetried(cli.ExitNotFound, "the run of %s has no step %q: take the name from %s", address, r.step, r.showCommand(run))
	case r.newKey && !run.Plan.HasKey():
		return notRetried(cli.ExitUsage, "--new-key: the retry of %s begins at no step that has an idempotency key: name one with --from", address)
	case run.Plan.ForgetsCompensations():
		return notRetried(cli.ExitConflict, "the run of %s may have undone steps, by %s, and would go on as if it had not: "+
			"to do all its work again with new keys: %s", address, stepNames(run.Plan.Undone), r.nextCommand("workflows", "restart", wording.Address(run.at.String())))
	}
	retry := workflow.Retry{Run: history.Run, Epoch: history.Epoch, Step: r.step, NewKey: r.newKey, Force: r.force, AcceptKeyChange: r.acceptKeyChange}
	if err := r.prepare(ctx, run, workflow.RetryType, retry); err != nil {
		return err
	}
	run.Preview = r.preview(ctx, run)
	if run.Preview.NeedsAcceptance {
		return notRetried(cli.ExitConflict, "the run of %s may give another idempotency key to %s, which was attempted: "+
			"if that work may be done twice, give --accept-key-change", address, stepNames(run.Preview.KeysMayChange))
	}
	return nil
}

// prepare makes the message for a run, unless another one waits, which would win.
func (r *retrying) prepare(ctx context.Context, run *retriedRun, typename string, message any) error {
	for _, other := range []string{workflow.RetryType, workflow.RestartType} {
		switch waits, err := r.isWaiting(ctx, run.at, other); {
		case err != nil:
			return err
		case waits:
			return notRetried(cli.ExitConflict, "a %s waits for %s already: see %s",
				path.Base(other), run.word(), r.nextCommand("address", wording.Address(run.at.String())))
		}
	}
	text, err := json.Marshal(message)
	run.send = client.Send(run.at, adminapi.Message{Type: typename, Bytes: text})
	return err
}

// preview asks the deployed code by a dry run. If that fails, the Retry itself will tell whether it can be sent.
func (r *retrying) preview(ctx context.Context, run *retriedRun) *workflow.RetryPreview {
	if r.unanswered >= previewPatience {
		return &workflow.RetryPreview{Unknown: "the previews of other runs have not come"}
	}
	began, preview := time.Now(), &workflow.RetryPreview{}
	if done, err := r.api.Change(ctx, run.send, client.How{DryRun: true}); err != nil {
		preview.Unknown, run.dryRunErr = cli.ExplainAPIError(err), err
	} else {
		preview = workflow.PreviewOrUnknown(done.Retry)
	}
	if preview.Unknown != "" {
		r.unanswered += time.Since(began)
	}
	return preview
}

// inState returns the runs that are in a state.
func (r *retrying) inState(state string) []*retriedRun {
	return slices.DeleteFunc(slices.Clone(r.runs), func(run *retriedRun) bool { return run.State != state })
}

// carryOut announces the plans, asks the user, sends the messages, and watches the runs.
func (r *retrying) carryOut(ctx context.Context) error {
	planned := r.inState(retryPlanned)
	if len(planned) == 0 {
		return r.report()
	}
	what := r.announcement(planned)
	if err := r.confirm(ctx, &r.change, what, func() error { return planned[0].dryRunErr }); err != nil {
		return err
	}
	if !r.asJSON && (r.change.yes || r.change.dryRun) { // Otherwise the question has shown it.
		fmt.Fprintln(r.Out, what)
	}
	for _, run := range planned {
		r.sendTo(ctx, run)
	}
	lookUntil(ctx, r.timeout, func() bool {
		for _, run := range r.inState(retrySent) {
			r.lookAt(ctx, run)
		}
		return len(r.inState(retrySent)) == 0
	})
	for _, run := range r.inState(retrySent) {
		run.Detail += r.adviseOn(ctx, run)
	}
	return r.report()
}

func (r *retrying) sendTo(ctx context.Context, run *retriedRun) {
	if ctx.Err() != nil {
		run.fail(context.Cause(ctx))
		return
	}
	if r.change.dryRun {
		if run.Preview != nil && run.Preview.Unknown != "" {
			run.Detail += "; this dry run does not check the code, so the function may still refuse the retry"
		}
		run.fail(run.dryRunErr)
		return
	}
	if done, err := r.api.Change(ctx, run.send, client.How{}); err != nil {
		run.fail(err)
	} else {
		run.State, run.Transaction = retrySent, done.Transaction
	}
}

// lookAt notes what the states of the address prove. Only a later epoch shows that the run has begun again. A restart keeps the epoch under
// another id, and a new run begins with epoch 0.
func (r *retrying) lookAt(ctx context.Context, run *retriedRun) {
	const unseen = "the message is committed, but the run has not been seen to begin again"
	now, err := r.readRun(ctx, run.at, withoutSteps)
	if err != nil {
		run.note(retrySent, cli.ExitPartial, unseen+"; the last look at it has failed: "+cli.ExplainAPIError(err))
		return
	}
	id, epoch := run.Run, run.epoch
	switch kept, end := now.HistoryOf(id), now.EndAfter(run.first, epoch); {
	case kept != nil && kept.Epoch == epoch:
		run.note(retrySent, cli.ExitPartial, unseen)
	case now.Journal != nil && now.Journal.Epoch > epoch:
		run.note(workflow.Running, cli.ExitOK, "the run has begun again; to follow it: "+r.showCommand(run))
	case end != nil && end.State != workflow.Done:
		run.note(end.State, cli.ExitOK, "the run has begun again, and has ended as "+end.State+": "+end.Reason)
	case end != nil, now.Ended != nil && now.Ended.Run == id && now.Ended.State == workflow.Done: // A later message may have removed its End.
		run.note(workflow.Done, cli.ExitOK, "the run has begun again, and is done")
	default:
		run.note(retryUnknown, cli.ExitUnknown,
			"the message is committed, but the address has gone on to another run or to none, so it is unknown whether this one began again: see "+r.showCommand(run))
	}
}

func (run *retriedRun) note(state string, code int, detail string) {
	run.State, run.code, run.Detail = state, code, detail
}

// fail notes an error from before the Retry was known to be committed, if there is one.
func (run *retriedRun) fail(err error) {
	if err == nil {
		return
	}
	if code := cli.ExitCodeOf(err); code == cli.ExitUnknown {
		run.note(retryUnknown, code, cli.ExplainAPIError(err))
	} else {
		run.note(retryRefused, code, "not retried: "+cli.ExplainAPIError(err))
	}
}
