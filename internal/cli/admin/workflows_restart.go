package admin

import (
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

// NewWorkflowsRestart returns the command workflows restart. It selects and watches runs as workflows retry does.
func NewWorkflowsRestart(p *cli.Program) *cobra.Command {
	var admin sessionFlags
	r := retrying{restarts: true}
	cmd := &cobra.Command{
		Use:               "restart [NAMESPACE/NAME/ID…]",
		Short:             "Begin failed or cancelled runs anew",
		Long:              `Begin a new run from the stored start, as after a refund. All steps and children run again, with new keys.`,
		Example:           `  statefun-kafka workflows restart shop/order/17`,
		ValidArgsFunction: admin.completeAddress(p),
	}
	flags := cmd.Flags()
	r.addFilters(cmd, p, &admin)
	r.change.addWithoutAbandon(flags)
	flags.StringVar(&r.runName, "run", "", "an earlier failed run of a queue")
	flags.BoolVar(&r.force, "force", false, "also after a failed compensation, or a failure and a Cancel")
	flags.DurationVar(&r.timeout, "timeout", 10*time.Second, "how long to watch the runs")
	return admin.command(p, cmd, func(ctx context.Context, s *session, args []string) error {
		r.session = s
		return r.run(ctx, args, slices.ContainsFunc(retryFilters, flags.Changed))
	})
}

func (r *retrying) planRestart(ctx context.Context, run *retriedRun, history *workflow.Journal) error {
	run.Restart = history.PlanRestart()
	if len(run.Restart.NotUndone) > 0 && !r.force {
		return notRetried(cli.ExitConflict, "in the run of %s, %s has not succeeded, so what it undoes may be done twice: "+
			"retry that step first, or give --force", run.word(), stepNames(run.Restart.NotUndone))
	}
	if err := r.prepare(ctx, run, workflow.RestartType, workflow.Restart{Run: history.Run, Epoch: history.Epoch, Force: r.force}); err != nil {
		return err
	}
	if r.change.dryRun || !r.change.yes { // The question is asked only if the API would take the message.
		_, run.dryRunErr = r.api.Change(ctx, run.send, client.How{DryRun: true})
	}
	return nil
}
