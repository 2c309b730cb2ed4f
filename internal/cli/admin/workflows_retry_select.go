package admin

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// retryFilters are the flags by which workflows retry selects runs.
var retryFilters = []string{"function", "prefix", "state", "reason", "since", "until"}

func (r *retrying) addFilters(cmd *cobra.Command, p *cli.Program, admin *sessionFlags) {
	flags, f := cmd.Flags(), &r.selected
	flags.StringVar(&f.function, "function", "", "only the runs of this workflow, NAMESPACE/NAME")
	flags.StringVar(&f.prefix, "prefix", "", "only those whose id begins with this")
	flags.StringVar(&f.state, "state", workflow.Failed, "only those in this state: failed or cancelled")
	flags.StringVar(&f.reason, "reason", "", "only those whose reason contains this")
	flags.Var(&f.from, "since", "only those that ended since then, such as 2h or 2026-01-31T12:00:00Z")
	flags.Var(&f.to, "until", "only those that ended before then")
	completeFlag(cmd, "function", func() []string { return admin.CompleteFunctions(cmd, p, "") })
	completeFlag(cmd, "state", func() []string { return []string{workflow.Failed, workflow.Cancelled} })
}

// run retries the runs that the arguments name, or those that the filters select.
func (r *retrying) run(ctx context.Context, args []string, isFiltered bool) error {
	list, err := parseAddresses(joinFunctionAndID(args))
	switch f := &r.selected; {
	case err != nil:
		return err
	case r.step != "" && new(cli.TimeFlag).Set(r.step) == nil:
		return cli.Usagef("--from names a step here: to select runs by time, write --since %s", wording.ShellWord(r.step))
	case r.runName != "" && len(list) != 1:
		return cli.Usagef("--run needs one address")
	case len(list) > 0 && isFiltered:
		return cli.Usagef("give addresses or a filter, not both")
	case len(list) > 0:
		return r.retryNamed(ctx, list)
	case !isFiltered:
		return cli.Usagef("name an address, or select runs with --function, --prefix, --state, --reason, --since or --until")
	case f.state != workflow.Failed && f.state != workflow.Cancelled:
		return cli.Usagef("--state %s: want failed or cancelled", wording.ShellWord(f.state))
	}
	if err := r.selected.check(); err != nil {
		return err
	}
	return r.retrySelected(ctx)
}

func (r *retrying) retryNamed(ctx context.Context, list []protocol.Address) error {
	for i, at := range list {
		if slices.Contains(list[:i], at) {
			continue
		}
		run := newRetriedRun(at)
		run.Run = r.runName
		r.runs = append(r.runs, run)
		heads, err := r.readRun(ctx, at, withoutSteps)
		if err == nil {
			err = r.plan(ctx, run, heads)
		}
		if err != nil && len(list) == 1 {
			return err
		}
		run.fail(err)
	}
	return r.carryOut(ctx)
}

// retrySelected leaves out the runs that were retried since, because the list keeps each end of a run.
func (r *retrying) retrySelected(ctx context.Context) error {
	if err := r.checkCanConfirm(&r.change); err != nil {
		return err
	}
	found, err := r.api.Runs(ctx, r.selected.filter(), 0)
	if err != nil {
		return err
	}
	seen := map[workflow.RunKey]bool{}
	for i := range found.Runs { // The newest end of a run comes first.
		row := &found.Runs[i]
		if key := row.RunKey(); !seen[key] && row.Now == "" && row.State != workflow.Unreadable {
			seen[key] = true
			r.planListed(ctx, row)
		}
	}
	r.keepOnePerAddress()
	if err := r.carryOut(ctx); err != nil {
		return err
	}
	return checkRunsComplete(found)
}

// keepOnePerAddress refuses all but the oldest of the failed runs of a queue, because an address ignores a Retry while a run is under way.
func (r *retrying) keepOnePerAddress() {
	busy := map[protocol.Address]bool{}
	for _, run := range slices.Backward(r.inState(retryPlanned)) {
		if busy[run.at] {
			run.fail(notRetried(cli.ExitConflict, "an earlier run of this id is retried first: repeat the command when that run has ended"))
		}
		busy[run.at] = true
	}
}

func (r *retrying) planListed(ctx context.Context, row *workflow.Row) {
	run := newRetriedRun(row.Address())
	run.Run = row.Run
	heads, err := r.readRun(ctx, run.at, withoutSteps)
	switch {
	case err != nil:
	case heads.WasRetried(row.Run, row.Epoch):
		return
	case row.Run == "" || heads.HistoryOf(row.Run) == nil || heads.HistoryOf(row.Run).Epoch != row.Epoch:
		err = notRetried(cli.ExitNotFound, "the steps of the run that ended at %s are not kept; it may have been retried since", cli.LocalTime(row.Time))
	default:
		err = r.plan(ctx, run, heads)
	}
	run.fail(err)
	r.runs = append(r.runs, run)
}
