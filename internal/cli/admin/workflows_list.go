package admin

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// runFilterFlags select runs of workflows.
type runFilterFlags struct {
	function, prefix, state, reason string
	from, to                        cli.TimeFlag
}

func (f *runFilterFlags) add(cmd *cobra.Command, p *cli.Program, admin *sessionFlags) {
	flags := cmd.Flags()
	flags.StringVar(&f.function, "function", "", "only the runs of this workflow, NAMESPACE/NAME")
	flags.StringVar(&f.prefix, "prefix", "", "only those whose id begins with this")
	flags.StringVar(&f.state, "state", "", "only those in this state: running, done, failed or cancelled")
	flags.StringVar(&f.reason, "reason", "", "only those whose reason contains this")
	flags.Var(&f.from, "since", "only those that ended, or began to wait, since then: 2h ago is 2h, or a time like 2026-01-31T12:00:00Z")
	flags.Var(&f.to, "until", "only those that did so before then")
	cli.AddAlias(flags, "since", "from")
	cli.AddAlias(flags, "until", "to")
	completeFlag(cmd, "function", func() []string { return admin.CompleteFunctions(cmd, p, "") })
	completeFlag(cmd, "state", func() []string { return []string{workflow.Running, workflow.Done, workflow.Failed, workflow.Cancelled} })
}

func (f *runFilterFlags) filter() client.RunFilter {
	return client.RunFilter{Function: f.function, Prefix: f.prefix, State: f.state, Reason: f.reason, From: f.from.Time, To: f.to.Time}
}

// check refuses flags that could select nothing.
func (f *runFilterFlags) check() error {
	switch {
	case f.state != "" && f.state != workflow.Running && !workflow.HasEnded(f.state):
		return cli.Usagef("--state %s: want running, done, failed or cancelled", wording.ShellWord(f.state))
	case f.from.Time.After(time.Now()):
		return cli.Usagef("--since %s is in the future: a time without a date is one of today", f.from.Time.Format(time.RFC3339))
	case !f.to.Time.IsZero() && !f.from.Time.Before(f.to.Time):
		return cli.Usagef("--since has to be before --until, as in --since 2h --until 1h")
	}
	return nil
}

// NewWorkflowsList returns the command workflows list.
func NewWorkflowsList(p *cli.Program) *cobra.Command {
	var admin sessionFlags
	var filter runFilterFlags
	var limit int
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List runs of workflows, with why they failed or what they wait for",
		Long: `List the runs of workflows, the newest first. A run that was retried has a row for each of its ends.

Runs that have ended come from the topic APPLICATION-runs, which keeps them for two weeks, and from the states of their addresses. If the
topic may lack runs of the selected time, the command lists what it has found, says what is missing, and exits with 7.`,
		Example: `  statefun-kafka workflows list --state failed --since 12h
  statefun-kafka workflows list --state running --function shop/order --until 1h
  statefun-kafka workflows list --reason declined --limit 0 --output json`,
		Args: cli.NoArgs,
	}
	filter.add(cmd, p, &admin)
	cmd.Flags().IntVar(&limit, "limit", 100, "most runs to list; 0: all of them")
	return admin.command(p, cmd, func(ctx context.Context, s *session, _ []string) error {
		if err := filter.check(); err != nil {
			return err
		}
		found, err := s.api.Runs(ctx, filter.filter(), limit)
		if err != nil {
			return err
		}
		if err := s.print(found, func() error { return s.printRunList(found, &filter) }); err != nil {
			return err
		}
		return checkRunsComplete(found)
	})
}

// checkRunsComplete returns an error with cli.ExitPartial if a list may lack runs.
func checkRunsComplete(found *client.Runs) error {
	var texts []string
	for _, g := range found.Gaps {
		texts = append(texts, cli.Flatten(g.String()))
	}
	if found.Unreadable > 0 {
		texts = append(texts, cli.Count(found.Unreadable, "state")+" cannot be read")
	}
	for _, m := range found.Missing {
		texts = append(texts, m.String())
	}
	if len(texts) == 0 {
		return nil
	}
	return cli.StderrOnly(&cli.Failure{Title: "Not complete", Detail: "there may be more runs: " + strings.Join(texts, "; "), ExitCode: cli.ExitPartial})
}

// The table shows enough of a step and a reason to tell runs apart. The JSON has more.
const listedStepWidth, listedReasonWidth = 50, 100

func (s *session) printRunList(found *client.Runs, filter *runFilterFlags) error {
	t := cli.NewTable("RUN", "STATE", "SINCE", "VERSION", "STEP", "REASON")
	for i := range found.Runs {
		r := &found.Runs[i]
		state, since, step := r.State, "", r.Step+strings.Join(r.Waits, ", ")
		if r.Epoch > 0 {
			state += fmt.Sprintf(" (retry %d)", r.Epoch)
		}
		if r.Now != "" {
			state += ", retried: now " + r.Now
		}
		if !r.Time.IsZero() {
			since = r.Time.Local().Format(time.DateTime)
		}
		if r.Hidden {
			step = "(needs the role read-payloads)"
		}
		t.Add(wording.AddressWord(r.Function+"/"+r.ID), cli.QuoteUnprintable(state), since, cli.QuoteUnprintable(r.Version),
			cli.Truncate(cli.QuoteUnprintable(step), listedStepWidth), cli.Truncate(cli.Flatten(r.Reason), listedReasonWidth))
	}
	complete := checkRunsComplete(found) == nil
	switch {
	case len(found.Runs) > 0:
		if err := t.Print(s.Out); err != nil {
			return err
		}
	case complete:
		fmt.Fprintln(s.Out, "no run matches")
	default:
		fmt.Fprintln(s.Out, "it is not known whether a run matches")
	}
	if found.More {
		fmt.Fprintln(s.Out, "\nThere are more: --limit 0 lists all, --state, --function and --since select.")
	} else if complete && filter.from.Time.Before(found.Begins) {
		fmt.Fprintf(s.Out, "\nThe history begins at %s.\n", found.Begins.Local().Format(time.DateTime))
	}
	return nil
}
